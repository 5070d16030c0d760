(ns jepsen.quorate.nemesis
  "The nemeses: partitions (halves, one-way, ring, leader alone), kill, pause, clock, faults of the provider, faults of the
  regions, members. Each logs what it did, and the checkers believe it."
  (:require [clojure.set :as set]
            [clojure.tools.logging :refer [info]]
            [jepsen.control :as c]
            [jepsen.db :as db]
            [jepsen.generator :as gen]
            [jepsen.nemesis :as nemesis]
            [jepsen.nemesis.time :as nt]
            [jepsen.net :as jnet]
            [jepsen.quorate.ctl :as ctl]
            [jepsen.quorate.fleet :as fleet]
            [jepsen.quorate.nemesis.members :as members]
            [jepsen.quorate.nemesis.regions :as regions]
            [jepsen.quorate.truths :refer [fault! state!]]
            [jepsen.random :as rand]
            [quorate.witness :as witness]))

;; --- Partitions ------------------------------------------------------------------------------------------------------------

(defn one-way
  "One node does not hear another."
  [nodes]
  (let [[a b] (rand/shuffle nodes)] {a #{b}}))

(defn isolated
  "The nodes that reach no majority. A connection needs both directions."
  [nodes grudge]
  (let [apart? (fn [a b] (or (contains? (set (get grudge a)) b) (contains? (set (get grudge b)) a)))]
    (filter (fn [a] (<= (count (remove #(apart? a %) nodes)) (quot (count nodes) 2))) nodes)))

(defn grudge [test kind]
  (let [nodes (vec (fleet/voters test))]
    (case kind
      :partition-halves (nemesis/complete-grudge (nemesis/bisect (rand/shuffle nodes)))
      :partition-one-way (one-way nodes)
      :partition-ring (nemesis/majorities-ring nodes)
      :partition-leader-alone (nemesis/complete-grudge
                               (nemesis/split-one (or (ctl/leader test nodes) (rand/nth nodes)) nodes)))))

(def partitions [:partition-halves :partition-one-way :partition-ring :partition-leader-alone])

(defrecord Partitions [cut]
  nemesis/Nemesis
  (setup! [this test] (jnet/heal! (:net test) test) this)
  (invoke! [_ test op]
    (if (= :heal (:f op))
      (let [[kind alone] @cut]
        (state! test alone :isolated false)
        (jnet/heal! (:net test) test)
        (when kind (fault! test kind :stop))
        (reset! cut nil)
        (assoc op :value kind))
      (let [grudge (grudge test (:f op))
            alone (isolated (fleet/voters test) grudge)]
        (fault! test (:f op) :start)
        (jnet/drop-all! test grudge)
        (state! test alone :isolated true)
        (reset! cut [(:f op) alone])
        (assoc op :value grudge))))
  (teardown! [_ test] (jnet/heal! (:net test) test))
  nemesis/Reflection
  (fs [_] (set (conj partitions :heal))))

;; --- Processes -------------------------------------------------------------------------------------------------------------

(defn- victims [test f]
  (let [nodes (fleet/voters test)]
    (case f
      :kill [(rand/nth nodes)]
      :kill-leader [(or (ctl/leader test nodes) (rand/nth nodes))]
      :kill-all nodes
      :pause [(or (when (zero? (rand/long 2)) (ctl/leader test nodes)) (rand/nth nodes))])))

(defrecord Processes [down]
  nemesis/Nemesis
  (setup! [this _test] this)
  (invoke! [_ test op]
    (let [{:keys [db]} test]
      (if (#{:start :resume} (:f op))
        (let [[kind nodes] @down
              paused? (= :pause kind)]
          (when-not paused? (state! test nodes :dead false))
          (c/on-nodes test nodes (fn [test node] (if paused? (db/resume! db test node) (db/start! db test node))))
          (when paused? (state! test nodes :paused false))
          (when kind (fault! test kind :stop))
          (reset! down nil)
          (assoc op :value nodes))
        (let [nodes (victims test (:f op))
              pause? (= :pause (:f op))]
          (fault! test (:f op) :start)
          (c/on-nodes test nodes (fn [test node] (if pause? (db/pause! db test node) (db/kill! db test node))))
          (state! test nodes (if pause? :paused :dead) true)
          (reset! down [(:f op) nodes])
          (assoc op :value nodes)))))
  (teardown! [_ _test])
  nemesis/Reflection
  (fs [_] #{:kill :kill-leader :kill-all :pause :start :resume}))

;; --- Clocks ----------------------------------------------------------------------------------------------------------------

(defrecord Clocks [clock]
  nemesis/Nemesis
  (setup! [_ test] (->Clocks (nemesis/setup! clock test)))
  (invoke! [_ test op]
    (fault! test :clock :start)
    (let [done (nemesis/invoke! clock test op)]
      (fault! test :clock :stop)
      done))
  (teardown! [_ test] (nemesis/teardown! clock test))
  nemesis/Reflection
  (fs [_] #{:reset :bump :strobe :check-offsets}))

(defn clocks
  "Jepsen's own clock nemesis, only for real machines: namespaces share one clock."
  []
  (->Clocks (nt/clock-nemesis)))

;; --- Providers -------------------------------------------------------------------------------------------------------------

(def provider-faults {:provider-delay {:kind :delay :ms 2000} :provider-drop-answer {:kind :drop-answer}
                      :provider-429 {:kind :busy} :provider-500 {:kind :error}})

(defrecord Providers [fault]
  nemesis/Nemesis
  (setup! [this _test] this)
  (invoke! [_ test op]
    (let [{:keys [witness]} @(:world test)]
      (if (= :provider-heal (:f op))
        (do (witness/set-fault! witness {:kind :none})
            (when @fault (fault! test @fault :stop))
            (reset! fault nil))
        (do (fault! test (:f op) :start)
            (witness/set-fault! witness (get provider-faults (:f op)))
            (reset! fault (:f op))))
      op))
  (teardown! [_ test] (witness/set-fault! (:witness @(:world test)) {:kind :none}))
  nemesis/Reflection
  (fs [_] (set (conj (keys provider-faults) :provider-heal))))

;; --- Schedules -------------------------------------------------------------------------------------------------------------

(def packages
  "By name: the nemesis, and the operations that begin and end its faults."
  {:partition {:nemesis #(->Partitions (atom nil)) :begin partitions :end :heal}
   :kill {:nemesis #(->Processes (atom nil)) :begin [:kill :kill-leader :kill-all] :end :start}
   :pause {:nemesis #(->Processes (atom nil)) :begin [:pause] :end :resume}
   :clock {:nemesis clocks :begin [:bump] :end :reset}
   :provider {:nemesis #(->Providers (atom nil)) :begin (vec (keys provider-faults)) :end :provider-heal}
   :region {:nemesis regions/nemesis :begin regions/faults :end :region-heal}
   :membership {:nemesis members/->Members :begin [:member-add :member-remove :member-replace] :end :member-settle}})

(defn- op-of [f]
  (if (= :bump f)
    (fn [test _] {:type :info :f :bump :value {(rand/nth (fleet/voters test)) (* 1000 (- (rand/long 480) 240))}})
    {:type :info :f f}))

(defn- fault
  "The operations of one random fault of a package, with `meanwhile` between its beginning and its end."
  [name meanwhile]
  (let [{:keys [begin end]} (get packages name)]
    (concat [(op-of (rand/nth begin))] meanwhile [{:type :info :f end}])))

(defn- during-outage
  "Every other outage meets a fault of another package, at a random moment of its detection or its switch."
  [names]
  (let [others (vec (remove #{:region :membership} names))]
    (if (and (seq others) (zero? (rand/long 2)))
      (concat [(gen/sleep (/ (rand/long 40) 10))] (fault (rand/nth others) [(gen/sleep 5)]) [(gen/sleep 20)])
      [(gen/sleep 15)])))

(defn schedule
  "Endless operations: waits, begins a fault of a random package, and ends it some seconds later."
  [names]
  (mapcat (fn [name]
            (cons (gen/sleep (+ 7 (rand/long 5)))
                  (fault name (if (= :region name) (during-outage names) [(gen/sleep 5)]))))
          (repeatedly #(rand/nth names))))

(defn finish "Ends all faults." [names]
  (map (fn [name] {:type :info :f (:end (get packages name))}) names))

(defn nemesis [names]
  (info "nemeses:" names)
  ;; :kill and :pause are one nemesis.
  (let [distinct-names (if (set/subset? #{:kill :pause} (set names)) (remove #{:pause} names) names)]
    (nemesis/compose (mapv #((:nemesis (get packages %))) distinct-names))))
