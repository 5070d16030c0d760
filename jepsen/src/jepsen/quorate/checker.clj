(ns jepsen.quorate.checker
  "Adapters between Jepsen and `quorate.checkers`: they join Jepsen's history with what nemesis and witness logged."
  (:require [clojure.java.io :as io]
            [clojure.string :as str]
            [jepsen.checker :as checker]
            [jepsen.quorate.node :as node]
            [jepsen.quorate.summary :as summary]
            [jepsen.quorate.world :as world]
            [jepsen.store :as store]
            [quorate.checkers :as pure]
            [quorate.history :as h]))

(defn- on-clock
  "An entry of the log on Jepsen's clock."
  [origin {:keys [nanos value] :as entry}]
  (let [at #(max 0 (- % origin))]
    (-> (dissoc entry :nanos)
        (assoc :time (at nanos))
        (cond-> (:arrived-nanos value) (-> (assoc-in [:value :arrived] (at (:arrived-nanos value)))
                                           (update :value dissoc :arrived-nanos))))))

(defn- plain
  "A client's operation as a plain map; :acknowledged becomes one :add for each report."
  [{:keys [time process type f value]}]
  (if (= :acknowledged f)
    (when (= :ok type)
      (for [element value] {:time time :process process :type :ok :f :add :value element}))
    [{:time time :process process :type type :f f :value value}]))

(defn history
  "The setup, the clients' operations and the truths, in order."
  [test jepsen-history]
  (let [{:keys [log origin]} @(:world test)
        clients (mapcat plain (filter #(integer? (:process %)) jepsen-history))
        truths (map #(on-clock @origin %) @log)
        setup {:time 0 :process :nemesis :type :info :f :setup :value (world/setup test)}]
    (vec (map-indexed #(assoc %2 :index %1) (cons setup (sort-by :time (concat clients truths)))))))

(defn- as-checker [f]
  (reify checker/Checker
    (check [_ _test _history _opts] (f))))

(defn- panics
  "The others go on without a node that has panicked, so only its log shows it."
  [test]
  (h/verdict :panics (for [^java.io.File file (file-seq (store/path test))
                           :when (str/starts-with? (.getName file) node/daemon)
                           line (re-seq #"panic at .*" (slurp file))]
                       (str (.getName (.getParentFile file)) ": " line))))

(defn- judges [test joined jepsen-history]
  (checker/compose (into {:summary (as-checker #(summary/check test joined jepsen-history))
                          :panics (as-checker #(panics test))
                          :stats (checker/stats)
                          :exceptions (checker/unhandled-exceptions)}
                         (for [[_ name check] pure/all] [(keyword name) (as-checker #(check joined))]))))

(defn all
  "Every checker, and that each kind of operation succeeded at least once. It keeps the history for `run-checkers`.

  A control is valid if the checker that it :must-fail has found a violation with the words that it :must-say."
  []
  (reify checker/Checker
    (check [_ test jepsen-history opts]
      (let [joined (history test jepsen-history)
            results (checker/check (judges test joined jepsen-history) test jepsen-history opts)]
        (with-open [out (io/writer (store/path! test "quorate.edn"))]
          (binding [*out* out] (run! prn joined)))
        (println "RESULT:" (summary/sentence test results))
        (when-not (:sabotage test)
          (println "EXCUSED:" (get-in results [:summary :excused-percent]) "% of the time"))
        (if-let [expected (:must-fail test)]
          (assoc results :valid? (boolean (some #(str/includes? (:why %) (:must-say test)) (:violations (get results expected)))))
          results)))))
