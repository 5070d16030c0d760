(ns quorate.checkers.record
  "Invariant 5: a record never goes empty, and never takes a value that is no region's.

  Checked after every write that the witness accepted, and in every answer of a nameserver. Only a service with :sets? may
  mix regions, or leave out some of their addresses."
  (:require [quorate.history :as h]))

(defn- wrong [history what {{:keys [service values]} :value :keys [time]}]
  (let [{regions :values :keys [sets?]} (get (h/services history) service)]
    (cond
      (empty? values) [(str service ": " what " is empty at " (h/ms time) " ms")]
      (not (if sets? (every? (set (mapcat val regions)) values) (h/region-with history service values)))
      [(str service ": " what " has the value " (vec values) " at " (h/ms time) " ms, which belongs to no region")])))

(defn check [history]
  (h/verdict 5 (distinct
                (concat (mapcat #(wrong history (str "the record written under epoch " (get-in % [:value :epoch])) %) (filter h/visible? (h/writes history)))
                        (mapcat #(wrong history "a nameserver's answer" %) (h/infos history :witness :answer))))))
