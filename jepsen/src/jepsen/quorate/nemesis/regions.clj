(ns jepsen.quorate.nemesis.regions
  "Troubles of whole regions. Each begins at the region that has the traffic, and returns a function that ends it."
  (:require [jepsen.control :as c]
            [jepsen.quorate.ctl :as ctl]
            [jepsen.quorate.fleet :as fleet]
            [jepsen.quorate.machine :as machine]
            [jepsen.quorate.nemesis.provider :as provider]
            [jepsen.quorate.net :as net]
            [jepsen.quorate.services :as services]
            [jepsen.quorate.truths :refer [truth!]]
            [jepsen.quorate.wait :as wait]
            [jepsen.quorate.world :as world]
            [jepsen.random :as rand]
            [quorate.regions :as regions]))

(def ^:private everybody "All nodes, also later ones." (range 1 100))

(defn- server [test region] (world/server @(:world test) (first (services/addresses (:service test) region))))

(defn in-record [test] (services/region-with (:service test) (:values (world/record test))))

(defn all-of "One function that ends several troubles." [& endings]
  (fn [] (doseq [end! endings :when end!] (end!))))

(defn- note! [test region dead-for outage?]
  (truth! test :region {:service (:name (:service test)) :region region :dead-for (vec dead-for) :outage outage?}))

(defn- fail! [test region health outage?]
  (note! test region everybody outage?)
  (regions/set-health! (server test region) health)
  (fn []
    (regions/set-health! (server test region) :up)
    (note! test region [] false)))

(defn kill! [test region] (fail! test region :closed true))

(defn cut-host! "The region's host no longer reaches these machines." [test region machines]
  (machine/on test region (fn [_ _] (net/cut-off! (map #(net/address test %) machines))))
  #(machine/on test region (fn [_ _] (net/mend-cuts!))))

(defn isolate! "The region lives on, but only its clients reach it." [test region]
  (all-of (cut-host! test region (remove #{region} (:nodes test))) (kill! test region)))

(defn hide-server! "These nodes no longer reach a health check." [test {:keys [port]} nodes]
  (c/on-nodes test nodes (fn [_ _] (net/cut-port! (:ip @(:world test)) port)))
  #(c/on-nodes test nodes (fn [_ _] (net/mend-cuts!))))

(defn- hide! [test region nodes outage?]
  (note! test region (map #(fleet/number test %) nodes) outage?)
  (all-of (hide-server! test (server test region) nodes) #(note! test region [] false)))

(defn- flap! [test region]
  (dotimes [_ 4]
    (let [end! (fail! test region :closed false)]
      (Thread/sleep 1200)
      (end!)
      (Thread/sleep 1500))))

(defn- decided-after
  "Waits until the cluster has decided for another region, and returns that. nil after 20 seconds: the checkers judge that."
  [test region]
  (wait/until 20 #(let [active (:active_region (ctl/verdict test))] (when (not= region active) active))))

(defn- second-dies!
  "The first region dies, and then the one that the cluster chose instead. A fault of the provider keeps that switch open."
  [test region provider-fault first-returns?]
  (let [mend-provider! (provider/misbehave! test :provider-holds-switch {:kind provider-fault})
        revive-first! (kill! test region)
        chosen (decided-after test region)
        revive-second! (when chosen (kill! test chosen))]
    (when first-returns? (revive-first!))
    (decided-after test chosen)
    (mend-provider!)
    (all-of revive-first! revive-second!)))

(defn- begin! [test kind]
  (let [region (in-record test)
        voters (rand/shuffle (fleet/voters test))
        [majority minority] (split-at (inc (quot (count voters) 2)) voters)]
    (case kind
      :region-dies (kill! test region)
      :region-hangs (fail! test region :hang true)
      :region-flaps (flap! test region)
      :region-isolated (isolate! test region)
      :region-half-reachable (hide! test region minority false)
      :region-mostly-unreachable (hide! test region majority true)
      :second-dies-unwritten (second-dies! test region :error false)
      ;; The write lands, and the leader does not hear of it.
      :second-dies-unconfirmed (second-dies! test region :fall-silent false)
      :second-dies-first-returns (second-dies! test region (rand/nth [:error :fall-silent]) true))))

(defn package [faults] {:faults faults :begin! begin!})
