(ns quorate.checkers.outages
  "Invariant 11: an automatic switch never returns to a region that an automatic failover left less than `steady` ago, doubled for
  each automatic switch of the last hour (4 times at most for a failover, 40 for a failback). One outage causes one
  failover."
  (:require [quorate.history :as h]
            [quorate.checkers.bound :as bound]))

(def ^:private hour-ms 3600000)

(defn- too-soon [history service {:keys [steady-ms]}]
  (let [automatic (filter #(#{:failover :failback} (:cause %)) (vals (h/switches history service)))]
    (for [{:keys [epoch to cause authorised-ms]} automatic
          :let [earlier (filter #(< (:epoch %) epoch) automatic)
                left (last (filter #(and (= :failover (:cause %)) (= to (:from %))) earlier))
                last-hour (count (filter #(< (- authorised-ms (:authorised-ms %)) hour-ms) earlier))
                wait (* steady-ms (min (if (= :failover cause) 4 40) (bit-shift-left 1 (min last-hour 6))))]
          :when (and left (< (- authorised-ms (:authorised-ms left)) wait))]
      (str service ": epoch " epoch " returned to " to " " (- authorised-ms (:authorised-ms left)) " ms after epoch " (:epoch left)
           " had left it, but had to wait for " wait " ms"))))

(defn- more-than-one [history service]
  (let [times (h/first-accepted history service)]
    (for [{:keys [region from to]} (filter #(= service (:service %)) (bound/outages history))
          :let [caused (for [switch (vals (h/switches history service))
                             :let [at (get times (:epoch switch))]
                             :when (and at (= :failover (:cause switch)) (= region (:from switch)) (<= from at to))]
                         (:epoch switch))]
          :when (> (count caused) 1)]
      (str service ": one outage of " region " caused several failovers: epochs " (vec caused)))))

(defn check [history]
  (h/verdict 11 (mapcat (fn [[service policy]]
                          (concat (too-soon history service policy) (more-than-one history service)))
                        (h/services history))))
