(ns jepsen.quorate.nemesis.regions
  "Faults of the regions of the service `app`. Each begins at the region that has the traffic."
  (:require [jepsen.control :as c]
            [jepsen.nemesis :as nemesis]
            [jepsen.quorate.ctl :as ctl]
            [jepsen.quorate.fleet :as fleet]
            [jepsen.quorate.net :as net]
            [jepsen.quorate.truths :refer [fault! truth!]]
            [jepsen.quorate.world :as world]
            [jepsen.random :as rand]
            [quorate.regions :as regions]
            [quorate.witness :as witness]))

(def ^:private service "app")
(def ^:private everybody "All nodes, also later ones." (range 1 100))

(def faults
  [:region-dies :region-hangs :region-flaps :region-half-reachable :region-mostly-unreachable
   :second-dies-unwritten :second-dies-unconfirmed :second-dies-first-returns])

(defn- server [test region] (get-in @(:world test) [:regions [service region]]))

(defn- in-record [test]
  (some->> (world/record @(:world test) service) :values (world/region-of service)))

(defn- note! [test region dead-for outage? kind]
  (truth! test :region {:service service :region region :dead-for (vec dead-for) :outage outage? :kind kind}))

(defn- kill! [test sick region health kind]
  (swap! sick assoc region [])
  (note! test region everybody true kind)
  (regions/set-health! (server test region) health))

(defn- cut-off! [test sick region nodes outage? kind]
  (swap! sick assoc region nodes)
  (note! test region (map #(fleet/number test %) nodes) outage? kind)
  (c/on-nodes test nodes (fn [_ _] (net/cut-port! (:ip @(:world test)) (:port (server test region))))))

(defn- heal! [test sick region]
  (regions/set-health! (server test region) :up)
  (when-let [nodes (seq (get @sick region))]
    (c/on-nodes test nodes (fn [_ _] (net/mend-ports!))))
  (note! test region [] false :region-heal)
  (swap! sick dissoc region))

(defn- flap! [test sick region]
  (dotimes [_ 4]
    (note! test region everybody false :region-flaps)
    (regions/set-health! (server test region) :closed)
    (Thread/sleep 1200)
    (heal! test sick region)
    (Thread/sleep 1500)))

(defn- decided-after
  "Waits until the cluster has decided for another region, and returns that. nil after 20 seconds: the checkers judge that."
  [test region]
  (let [deadline (+ (System/nanoTime) 20000000000)]
    (loop []
      (let [answer (ctl/call test (fleet/nodes test) "--timeout" "2s" "verdict" "get" service)
            active (get-in answer [:json :verdict :active_region])]
        (cond (and active (not= region active)) active
              (< (System/nanoTime) deadline) (do (Thread/sleep 300) (recur)))))))

(defn- second-dies!
  "The first region dies, and then the one that the cluster chose instead. A fault of the provider keeps that switch open."
  [test sick region kind]
  (let [{:keys [witness]} @(:world test)
        provider-fault (case kind
                         :second-dies-unwritten :error
                         ;; The write lands, and the leader does not hear of it.
                         :second-dies-unconfirmed :fall-silent
                         :second-dies-first-returns (rand/nth [:error :fall-silent]))]
    (fault! test :provider-holds-switch :start)
    (witness/set-fault! witness {:kind provider-fault})
    (kill! test sick region :closed kind)
    (when-let [chosen (decided-after test region)]
      (kill! test sick chosen :closed kind)
      (when (= :second-dies-first-returns kind)
        (heal! test sick region))
      (decided-after test chosen))
    (witness/set-fault! witness {:kind :none})
    (fault! test :provider-holds-switch :stop)))

(defn- begin! [test sick region kind]
  (let [voters (rand/shuffle (fleet/voters test))]
    (case kind
      :region-dies (kill! test sick region :closed kind)
      :region-hangs (kill! test sick region :hang kind)
      :region-flaps (flap! test sick region)
      :region-half-reachable (cut-off! test sick region (take 1 voters) false kind)
      :region-mostly-unreachable (cut-off! test sick region (take (inc (quot (count voters) 2)) voters) true kind)
      (:second-dies-unwritten :second-dies-unconfirmed :second-dies-first-returns) (second-dies! test sick region kind))))

;; `sick` has the regions that are not well, each with the nodes that are cut off from it.
(defrecord Regions [sick]
  nemesis/Nemesis
  (setup! [this _test] this)
  (invoke! [_ test op]
    (if (= :region-heal (:f op))
      (run! #(heal! test sick %) (keys @sick))
      (when-let [region (in-record test)]
        (begin! test sick region (:f op))))
    (assoc op :value @sick))
  (teardown! [_ _test])
  nemesis/Reflection
  (fs [_] (set (conj faults :region-heal))))

(defn nemesis [] (->Regions (atom {})))
