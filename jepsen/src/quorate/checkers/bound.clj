(ns quorate.checkers.bound
  "Invariant 9: with a majority connected, `from` truly dead for a majority of sites and another region up, DNS switches within
  the bound that the policy implies.

  Time during a fault of the cluster or the provider does not count, nor does the time that an election and fresh observations
  need after one (:grace-ms of the setup)."
  (:require [quorate.history :as h]))

(defn- electorate [history] (keys (:sites (h/setup history))))

(defn- voters-at
  "The voting nodes that the nemesis knew of at a time."
  [history at]
  (or (last (keep #(when (<= (:time %) at) (get-in % [:value :voters])) (h/infos history :nemesis :electorate)))
      (electorate history)))

(defn outages
  "Each outage of an active region, as {:service :region :from :to :switched}. :switched is when the record left the region."
  [history]
  (for [{:keys [time] {:keys [service region dead-for outage until]} :value} (h/infos history :nemesis :region)
        :when outage
        :let [left (first (filter #(and (>= (:time %) time)
                                        (not= (set (get-in % [:value :values]))
                                              (set (get-in (h/services history) [service :values region]))))
                                  (filter #(and (h/visible? %) (= service (get-in % [:value :service])))
                                          (h/writes history))))
              ended (or (some #(when (and (> (:time %) time) (= service (get-in % [:value :service]))
                                          (= region (get-in % [:value :region]))
                                          (empty? (get-in % [:value :dead-for])))
                                 (:time %))
                              (h/infos history :nemesis :region))
                        (h/end history))
              voters (voters-at history time)
              dead (count (filter (set dead-for) voters))]
        :when (> dead (quot (count voters) 2))]
    {:service service :region region :from time :to ended :seen-by (filter (set dead-for) voters) :majority (inc (quot (count voters) 2))
     :switched (when (and left (<= (:time left) (+ ended (h/ms->ns (get-in (h/services history) [service :bound-ms])))))
                 (:time left))}))

(defn- without-quorum
  "When so many of the nodes that see an outage were stopped that the rest were no majority."
  [truths {:keys [seen-by majority]}]
  (let [stops (mapv #(h/node-spans truths % [:dead :paused]) seen-by)]
    (h/prolonged (for [[from to] (partition 2 1 (sort (distinct (flatten stops))))
                       :when (< (count (remove #(h/covers? % from to) stops)) majority)]
                   [from to])
                 (:grace-ms (h/setup truths)))))

(defn check [history]
  (let [excluded-for (memoize #(h/excused history %))
        truths (h/truths history)]
    (h/verdict
     9 (for [{:keys [service region from to switched] :as outage} (outages history)
             :let [bound (h/ms->ns (get-in (h/services history) [service :bound-ms]))
                   until (or switched to)
                   took (h/unexcused (h/merged (concat (excluded-for service) (without-quorum truths outage))) from until)]
             :when (> took bound)]
         (str service ": " region " died at " (h/ms from) " ms, and the record "
              (if switched "left it only after " "had not left it after ") (h/ms took) " ms without a fault; the bound is "
              (h/ms bound) " ms")))))
