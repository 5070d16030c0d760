(ns quorate.main
  "Judges histories from a shell: `jepsen/run-checkers HISTORY…`, or `--fixtures` for those that come with the checkers."
  (:require [clojure.edn :as edn]
            [clojure.java.io :as io]
            [clojure.string :as string]
            [quorate.checkers :as checkers]
            [quorate.history :as h]))

(defn read-history
  "A file with one operation after the other, or with one vector of them."
  [file]
  (with-open [reader (java.io.PushbackReader. (io/reader file))]
    (let [forms (doall (take-while #(not= ::end %) (repeatedly #(edn/read {:eof ::end} reader))))]
      (if (and (= 1 (count forms)) (vector? (first forms))) (first forms) (vec forms)))))

(def ^:private shown "How many violations of an invariant are printed." 20)

(defn- report
  "Prints the verdict on a history: each invariant with its sentence, then what violates it."
  [file]
  (let [history (read-history file)
        verdicts (checkers/judge history)
        missing (checkers/missing-parts history)]
    (println (str file ": " (count history) " operations"))
    (doseq [[invariant name _ sentence] checkers/all
            :let [{:keys [valid? violations] :as verdict} (get verdicts name)
                  figures (dissoc verdict :valid? :violations)]]
      (println (str (if valid? "  ok        " "  VIOLATED  ") (if (number? invariant) (str "invariant " invariant ": ") "")
                    sentence (if (seq figures) (str " " figures) "")))
      (doseq [{:keys [invariant why]} (take shown violations)]
        (println (str "    " invariant ": " why)))
      (when (> (count violations) shown)
        (println (str "  and " (- (count violations) shown) " more"))))
    (when (empty? missing)
      (println "EXCUSED:" (h/excused-percent history (h/end history)) "% of the time"))
    (doseq [part missing] (println (str "  This history cannot be judged: " part)))
    (concat (checkers/violations verdicts) missing)))

(defn- edn-files [dir] (sort (filter #(string/ends-with? % ".edn") (map str (.listFiles (io/file dir))))))

(defn- invariant-of
  "The invariant that a bad fixture violates, by its name: 6 for 06-late.edn, :linearizability for linearizability-x.edn."
  [file]
  (let [word (first (string/split (.getName (io/file file)) #"-"))]
    (if (re-matches #"\d+" word) (Long/parseLong word) (keyword word))))

(defn- fixture
  "nil if a fixture gets the expected verdict, else what is wrong."
  [file expected]
  (let [found (set (map :invariant (checkers/violations (checkers/judge (read-history file)))))]
    (if (= found expected)
      (println (str "ok   " file ": " (if (seq expected) (str "violates " (first expected)) "violates nothing")))
      (str "WRONG " file ": found " (vec found) ", expected " (vec expected)))))

(defn- fixtures [dir]
  (let [good (edn-files (str dir "/good"))
        bad (edn-files (str dir "/bad"))
        wrong (remove nil? (concat (map #(fixture % #{}) good) (map #(fixture % #{(invariant-of %)}) bad)))
        uncovered (remove (set (map invariant-of bad)) (map first checkers/all))]
    (run! println (doall wrong))
    (println (str (count good) " good and " (count bad) " bad fixtures, " (count wrong) " wrong"))
    (when (seq uncovered) (println (str "no bad fixture for " (vec uncovered))))
    (if (or (seq wrong) (seq uncovered) (empty? good)) 1 0)))

(defn -main [& args]
  (let [exit (try
               (cond
                 (empty? args) (do (println "usage: run-checkers HISTORY…\n       run-checkers --fixtures DIR") 2)
                 (= "--fixtures" (first args)) (fixtures (second args))
                 :else (let [found (vec (mapcat report args))]
                         (when (seq found)
                           (println "Repeat this verdict with: jepsen/run-checkers" (string/join " " args)))
                         (println (pr-str {:violations (count found)
                                           :invariants (vec (sort-by str (distinct (keep :invariant found))))}))
                         (if (seq found) 1 0)))
               (catch java.io.FileNotFoundException error
                 (println (.getMessage error))
                 2))]
    (flush)
    (System/exit exit)))
