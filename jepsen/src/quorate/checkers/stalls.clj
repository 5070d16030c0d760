(ns quorate.checkers.stalls
  "Invariant 25: no loss of nodes stops the writes of a database with vouching.

  Writes may pause for more than :stall-ms only in a handover, or in a partition, which can separate the watchdogs. Then :bound-ms
  applies."
  (:require [clojure.string :as string]
            [quorate.history :as h]))

(defn- stalls [history service writes]
  (let [{:keys [stall-ms bound-ms]} (get (h/services history) service)
        asked (map :time (filter #(and (= [:invoke :append] ((juxt :type :f) %)) (= service (get-in % [:value :service]))) history))
        reasons (concat (h/spans (h/of-service history :nemesis :handover service) (comp :on :value) (h/end history))
                        (h/fault-spans history #(string/starts-with? (name (:kind %)) "partition-")))
        excused (h/excused history service)]
    (for [[from to] (partition 2 1 (concat (take 1 asked) (sort (map :to writes)) (take-last 1 asked)))
          :when (> (h/ms (- to from)) stall-ms)
          :let [explained? (h/meets? reasons from (+ from (h/ms->ns stall-ms)) 0)]
          :when (or (not explained?) (> (h/ms (h/unexcused excused from to)) bound-ms))]
      (str service ": no write was accepted from " (h/ms from) " to " (h/ms to) " ms"
           (if explained? (str "; the bound is " bound-ms " ms") ", without a switch or a partition")))))

(defn check [history]
  (let [writes (h/appends history)]
    (h/verdict 25 (for [[service {:keys [stall-ms]}] (h/services history)
                        :when stall-ms
                        why (stalls history service (get writes service))]
                    why))))
