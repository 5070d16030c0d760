(ns quorate.checkers.lease
  "Invariant 18: no two regions hold the lease of a service at once.

  A worker holds a lease from the answer until :expires-ms after its question. A slow machine only makes that shorter.
  A real job holds it while it runs. With :idle-ms, no more time than that may pass without a job."
  (:require [quorate.history :as h]))

(defn- jobs [history service]
  (for [{:keys [time] {:keys [region lasted]} :value} (h/of-service history :witness :job service)]
    {:region region :from time :to (+ time lasted)}))

(defn- grants [history service]
  (for [{:keys [f time completed]} (h/pairs history)
        :let [{:keys [region expires-ms] of :service} (:value completed)]
        :when (and (= :lease f) (= :ok (:type completed)) (= service of) expires-ms)]
    {:region region :from (:time completed) :to (+ time (h/ms->ns expires-ms))}))

(defn- leases
  "The leases of a service as {:region :from :to}, by their beginning."
  [history service]
  (sort-by :from (concat (grants history service) (jobs history service))))

(defn- idleness
  "Each switch begins the wait for the old lease again."
  [history]
  (for [[service {:keys [idle-ms]}] (h/services history)
        :when idle-ms
        :let [excused (h/excused history service)
              decisions (map (fn [at] [at at]) (vals (h/first-seen history service)))]
        [from to] (h/gaps (concat decisions (map (juxt :from :to) (jobs history service))) 0 (h/end history))
        :when (> (h/ms (h/unexcused excused from to)) idle-ms)]
    (str service ": no job ran from " (h/ms from) " to " (h/ms to) " ms; the bound is " idle-ms " ms without a fault")))

(defn- overlaps [service leases]
  ;; Before each lease: by region, the end of its longest lease so far.
  (let [held (reductions (fn [ends {:keys [region to]}] (update ends region (fnil max 0) to)) {} leases)]
    (for [[{:keys [region from to]} ends] (map vector leases held)
          [other end] ends
          :when (and (not= region other) (< from (min to end)))]
      (str service ": " region " got the lease at " (h/ms from) " ms, but " other " held it until " (h/ms end) " ms"))))

(defn check [history]
  (let [by-service (for [service (keys (h/services history))] [service (leases history service)])]
    (assoc (h/verdict 18 (concat (mapcat #(apply overlaps %) by-service) (idleness history)))
           :granted (reduce + (map (comp count second) by-service))
           :changes-of-holder (reduce + (for [[_ leases] by-service] (count (rest (dedupe (map :region leases)))))))))
