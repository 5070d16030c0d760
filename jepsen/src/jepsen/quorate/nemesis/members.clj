(ns jepsen.quorate.nemesis.members
  "Changes members under load: adds a node at a spare site, removes a voter, or replaces a voter that lost its disk by a node with
  a new number at the same site.

  The history has each change as a client's operation, because acknowledged changes must last. After an unknown outcome the nemesis
  reads the members."
  (:require [clojure.tools.logging :refer [info]]
            [jepsen.control :as c]
            [jepsen.quorate.ctl :as ctl]
            [jepsen.quorate.fleet :as fleet]
            [jepsen.quorate.node :as node]
            [jepsen.quorate.truths :refer [fault! state! truth!]]
            [jepsen.quorate.wait :refer [until!]]
            [jepsen.quorate.world :as world]
            [jepsen.random :as rand]))

(defn- members
  "By number, whether a member votes, as a confirmed leader says; nil without an answer."
  [test]
  (when-let [leader (ctl/leader test (fleet/nodes test))]
    (let [{:keys [exit json]} (ctl/call test [leader] "--timeout" "3s" "member" "list")]
      (when (zero? exit)
        (into {} (for [{:keys [id role]} (:members json)] [id (= "voter" role)]))))))

(defn- change!
  "Asks for a change until it succeeds, or until the members show that it did."
  [test value words done?]
  (until! (str "member " (first words))
          (fn []
            (let [world @(:world test)
                  answer (do (world/member! world :invoke value)
                             (apply ctl/call-any test "--timeout" "30s" "member" words))]
              (world/member! world (ctl/outcome (:exit answer)) value)
              (when-not (zero? (:exit answer))
                (info "member" words "exit" (:exit answer) (:err answer)))
              (or (zero? (:exit answer)) (some-> (members test) done?))))))

(defn- promote! [test number]
  (change! test {:change :promote :node number} ["promote" (str number)] #(get % number)))

(defn- add-voter! "Makes a spare node a voter." [test]
  (when-let [node (first (rand/shuffle (fleet/spares test)))]
    (c/on-nodes test [node] node/create!)
    (let [number (fleet/number test node)]
      (and (change! test {:change :add :node number} ["add" (node/member test node)] #(contains? % number))
           (promote! test number)))))

(defn- remove-voter! "Removes a voter." [test node]
  (let [number (fleet/number test node)]
    (change! test {:change :remove :node number} ["remove" (str number)] #(not (get % number)))))

(defn- retire! "Stops nodes and deletes their stores, but not their logs." [test nodes]
  (state! test nodes :dead true)
  (c/on-nodes test nodes node/destroy!))

(defn- replace! [test]
  (let [node (rand/nth (fleet/voters test))
        old (fleet/number test node)]
    (retire! test [node])
    (c/on-nodes test [node] node/create!)
    (let [number (fleet/number test node)]
      (change! test {:change :replace :node number :old old} ["replace" (str old) (node/member test node)]
               #(and (get % number) (not (contains? % old))))
      ;; After an unknown outcome the old node may be gone while the new one is still a learner.
      (when-let [now (members test)]
        (when (and (contains? now number) (not (get now number)) (not (contains? now old)))
          (promote! test number)))
      {:node node :old old :number number})))

(defn- sync-members!
  "Takes over the members that the leader names, and stops all other nodes."
  [test]
  (let [now (until! "the leader names the members" #(members test))
        gone (filterv #(not (contains? now (fleet/number test %))) (fleet/nodes test))]
    (when (seq gone)
      (retire! test gone))
    (fleet/voters! test (filter #(get now (fleet/number test %)) (fleet/nodes test)))
    (truth! test :electorate {:voters (vec (sort (keep (fn [[number votes?]] (when votes? number)) now)))})
    (sort now)))

(defn- add! [test]
  (when (> (count (fleet/voters test)) (:voters test))
    (remove-voter! test (rand/nth (fleet/voters test)))
    (sync-members! test))
  (add-voter! test))

(defn- remove! [test]
  (when (or (> (count (fleet/voters test)) (:voters test)) (add-voter! test))
    (remove-voter! test (rand/nth (fleet/voters test)))))

(defn- begin! [test kind]
  (fault! test kind :start)
  (case kind :member-add (add! test) :member-remove (remove! test) :member-replace (replace! test))
  (sync-members! test)
  (fault! test kind :stop)
  nil)

(def package {:faults [:member-add :member-remove :member-replace] :begin! begin!})
