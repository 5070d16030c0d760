(ns jepsen.quorate.summary
  "What happened in a run, and whether that was enough to prove anything."
  (:require [clojure.string :as str]
            [quorate.history :as h]))

(defn- met-fence? "Whether a late write got as far as its prerequisites (RFC 2136 §3.2)." [{:keys [late? rcode]}]
  (and late? (contains? #{0 3 6 7 8} rcode)))

(defn- shortcomings [test history nemesis-ops {:keys [faults late-writes switches] :as figures}]
  (let [has? (set (:nemeses test))]
    (concat (for [{:keys [f value error]} nemesis-ops :when error] (str "the nemesis failed at " (name f) " " (name value) ": " error))
            (for [nemesis has? :when (not (faults nemesis))] (str "the run was too short for the nemesis " (name nemesis)))
            (when (>= (:time-limit test) 600)
              (for [kind (get-in test [:parts :troubles :faults]) :when (not (get-in faults [:trouble kind]))]
                (str "the trouble " (name kind) " had no turn")))
            (keep (fn [[lacks? what]] (when lacks? what))
                  [[(> (:excused-percent figures) 50) "deadlines applied for less than half of the time"]
                   [(empty? (dissoc switches :adopt)) "nothing switched"]
                   [(and (has? :late-write) (zero? late-writes)) "no write arrived late"]
                   [(and (has? :upgrade) (empty? (h/infos history :nemesis :upgraded))) "the upgrade was not completed"]]))))

(defn check [test history jepsen-history]
  (let [nemesis-ops (filterv #(and (= :nemesis (:process %)) (keyword? (:value %))) jepsen-history)
        ;; The history has each twice: its beginning and its end.
        begun (remove #(= :end (:value %)) (take-nth 2 nemesis-ops))
        figures {:faults (update-vals (group-by :f begun) #(frequencies (map :value %)))
                 :excused-percent (h/excused-percent history (h/ms->ns (* 1000 (:time-limit test))))
                 :writes (frequencies (map (comp :outcome :value) (h/writes history)))
                 :late-writes (count (filter (comp met-fence? :value) (h/writes history)))
                 :switches (frequencies (map :cause (vals (h/switches history (:name (:service test))))))
                 :retried-steps (count (filter (comp :retried? :value) (h/oks history :attend)))}]
    (merge (h/verdict :summary (shortcomings test history nemesis-ops figures)) figures)))

(defn sentence
  "The results of all checkers in one line."
  [{:keys [seed time-limit voters sabotage must-fail]} {:keys [summary lease writer] :as results}]
  (let [total #(reduce + (mapcat vals %))
        {:keys [faults switches late-writes retried-steps]} summary
        objections (for [[checker {:keys [valid? violations]}] (sort (dissoc results :valid?))
                         :when (and (not (true? valid?)) (contains? (hash-set nil checker) must-fail))]
                     (str "`" (name checker) "` objects: " (:why (first violations) "see results.edn")))
        counts (for [[number what] [[(total [(:trouble faults)]) "troubles"] [(total (vals (dissoc faults :trouble))) "faults"]
                                    [(total [(dissoc switches :adopt)]) "switches"] [late-writes "late DNS writes"]
                                    [(:changes-of-holder lease) "changes of the lease"] [(:acknowledged writer) "commits"]
                                    [(:lost writer) "lost commits"] [retried-steps "retried steps"]]
                     :when (some-> number pos?)]
                 (str what " " number))]
    (str voters " nodes, " time-limit " s, seed " seed "; "
         (if sabotage
           (str "with `" sabotage "`")
           (str/join ", " counts))
         "; " (if (seq objections) (str/join "; " objections) "no violation"))))
