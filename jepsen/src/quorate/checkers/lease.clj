(ns quorate.checkers.lease
  "Invariant 18: no two regions hold the lease of a service at once.

  A worker holds a lease from the answer until :expires-ms after its question. A slow machine only makes that shorter."
  (:require [quorate.history :as h]))

(defn- leases
  "The leases of a service as {:region :from :to}, by their beginning."
  [history service]
  (sort-by :from (for [{:keys [f time completed]} (h/pairs history)
                       :let [{:keys [region expires-ms] of :service} (:value completed)]
                       :when (and (= :lease f) (= :ok (:type completed)) (= service of) expires-ms)]
                   {:region region :from (:time completed) :to (+ time (h/ms->ns expires-ms))})))

(defn- overlaps [service leases]
  ;; Before each lease: by region, the end of its longest lease so far.
  (let [held (reductions (fn [ends {:keys [region to]}] (update ends region (fnil max 0) to)) {} leases)]
    (for [[{:keys [region from to]} ends] (map vector leases held)
          [other end] ends
          :when (and (not= region other) (< from (min to end)))]
      (str service ": " region " got the lease at " (h/ms from) " ms, but " other " held it until " (h/ms end) " ms"))))

(defn check [history]
  (let [by-service (for [service (keys (h/services history))] [service (leases history service)])]
    (assoc (h/verdict 18 (mapcat #(apply overlaps %) by-service))
           :granted (reduce + (map (comp count second) by-service))
           :changes-of-holder (reduce + (for [[_ leases] by-service] (count (rest (dedupe (map :region leases)))))))))
