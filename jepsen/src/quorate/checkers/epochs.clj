(ns quorate.checkers.epochs
  "Invariant 1: epochs of a service rise by exactly one, and at most one switch is open per service.

  Compares every list of switches that was ever read, so that no switch changes or disappears unnoticed."
  (:require [quorate.history :as h]))

(defn- one-list [service switches]
  (let [switches (sort-by :epoch switches)
        epochs (map :epoch switches)]
    (concat
     (when-not (= epochs (range (first epochs) (+ (first epochs) (count epochs))))
       [(str service ": the epochs are not consecutive: " (vec epochs))])
     (for [[before after] (partition 2 1 switches) :when (not= (:to before) (:from after))]
       (str service ": epoch " (:epoch after) " starts from " (:from after) ", but epoch " (:epoch before) " switched to " (:to before)))
     (for [switch (butlast switches) :when (not (#{:observed :superseded} (:status switch)))]
       (str service ": epoch " (:epoch switch) " is still " (name (:status switch)) " although a later epoch exists")))))

(defn- changed [service all]
  (for [[epoch versions] (group-by :epoch (apply concat all))
        :let [kinds (distinct (map #(select-keys % [:from :to :active :dropped :cause :term :log-index]) versions))]
        :when (> (count kinds) 1)]
    (str service ": epoch " epoch " was listed in " (count kinds) " versions: " (vec kinds))))

(defn- acknowledged [history service]
  (let [oks (filter #(= service (get-in % [:value :service])) (h/oks history :switch))]
    (concat
     (for [{{:keys [epoch expected]} :value} oks :when (and expected (not= epoch (inc expected)))]
       (str service ": a switch that expected epoch " expected " got epoch " epoch))
     (for [[epoch times] (frequencies (map #(get-in % [:value :epoch]) oks)) :when (> times 1)]
       (str service ": " times " operators got the same epoch " epoch)))))

(defn check [history]
  (h/verdict 1 (distinct
                (mapcat (fn [service]
                          (let [all (keep #(seq (get-in % [:value :switches])) (h/lists history service))]
                            (concat (mapcat #(one-list service %) all)
                                    (changed service all)
                                    (acknowledged history service))))
                        (keys (h/services history))))))
