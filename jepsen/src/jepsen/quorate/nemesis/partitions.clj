(ns jepsen.quorate.nemesis.partitions
  "Partitions of the nodes. Each region's host, with its database, watchdog or jobs, shares the fate of one node."
  (:require [jepsen.nemesis :as nemesis]
            [jepsen.net :as net]
            [jepsen.quorate.ctl :as ctl]
            [jepsen.quorate.fleet :as fleet]
            [jepsen.quorate.truths :refer [fault! state!]]
            [jepsen.random :as rand]))

(defn- isolated
  "The nodes that reach no majority. A connection needs both directions."
  [nodes grudge]
  (let [apart? (fn [a b] (or (contains? (set (get grudge a)) b) (contains? (set (get grudge b)) a)))]
    (filter (fn [a] (<= (count (remove #(apart? a %) nodes)) (quot (count nodes) 2))) nodes)))

(defn- grudge-of [test kind nodes]
  (case kind
    :partition-halves (nemesis/complete-grudge (nemesis/bisect nodes))
    :partition-one-way {(first nodes) #{(second nodes)}}
    :partition-ring (nemesis/majorities-ring nodes)
    :partition-leader-alone (nemesis/complete-grudge (nemesis/split-one (or (ctl/leader test nodes) (first nodes)) nodes))))

(defn- with-hosts
  "One host is beside the node that hears least, and the others are beside random nodes."
  [grudge nodes hosts]
  (let [[worst & others] (sort-by #(- (count (get grudge %))) nodes)
        host-at (zipmap (cons worst (rand/shuffle (vec others))) (rand/shuffle (vec hosts)))
        machines-at (fn [node] (remove nil? [node (host-at node)]))]
    (into {} (for [[node unheard] grudge, machine (machines-at node)]
               [machine (set (mapcat machines-at unheard))]))))

(defn- begin! [test kind]
  (let [nodes (vec (rand/shuffle (fleet/voters test)))
        grudge (grudge-of test kind nodes)
        alone (isolated nodes grudge)]
    (fault! test kind :start)
    (net/drop-all! test (with-hosts grudge nodes (:hosts test)))
    (state! test alone :isolated true)
    (fn []
      (state! test alone :isolated false)
      (net/heal! (:net test) test)
      (fault! test kind :stop))))

(def package {:faults [:partition-halves :partition-one-way :partition-ring :partition-leader-alone] :begin! begin!})
