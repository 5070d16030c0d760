(ns quorate.checkers.writer
  "Invariant 20: one database accepts writes at a time. A planned switch loses none, and an outage no more than its evidence says.

  A reign is the acknowledged writes of one server on one of PostgreSQL's timelines. Each write was committed between its :from
  and its :to, so a slow client can hide a violation, but never cause one."
  (:require [quorate.history :as h]))

(defn- reigns [writes]
  (sort-by (comp :to first) (vals (group-by (juxt :region :timeline) writes))))

(defn- two-writers [service all]
  (for [[earlier & later] (take-while seq (iterate rest all))
        [successor] later
        :let [straggler (peek earlier)]
        :when (> (:from straggler) (:to successor))]
    (str service ": two writers: " (:region successor) " accepted a write at " (h/ms (:to successor)) " ms, and "
         (:region straggler) " one that began at " (h/ms (:from straggler)) " ms")))

(defn- ending
  "The switch that ended a reign, as its evidence was last read: the newest away from its region before the next reign began."
  [history service reign [successor]]
  (let [unseen (h/last-unseen history service)
        seen (h/first-seen history service)]
    (->> (map :value (h/oks history :evidence))
         (filter (fn [{:keys [epoch from to] :as evidence}]
                   (and (= service (:service evidence))
                        (= from (:region (first reign)))
                        (not= from to)
                        (>= (get seen epoch Long/MAX_VALUE) (:from (first reign)))
                        (or (nil? successor) (< (unseen epoch) (:to successor))))))
         (sort-by :epoch)
         (last))))

(defn- planned? "Whether the nemesis had last asked for a planned switch." [history service at]
  (:planned? (:value (last (filter #(<= (:time %) at) (h/of-service history :nemesis :handover service))))))

(defn- excess [history service kept reign next-reign]
  (when-let [lost (seq (remove (comp kept :number) reign))]
    (let [{:keys [epoch lost-ms]} (ending history service reign next-reign)
          period (h/ms (- (:from (peek reign)) (:to (first lost))))
          loss (str service ": " (count lost) " writes that " (:region (first lost)) " acknowledged from " (h/ms (:to (first lost)))
                    " ms on are lost")]
      (cond
        (nil? epoch) (str loss " without a switch")
        (planned? history service (:to (or (first next-reign) (peek reign)))) (str loss " in the planned switch " epoch)
        (nil? lost-ms) (str loss ", and switch " epoch " states no loss")
        (or (zero? lost-ms) (> period lost-ms)) (str loss ": " period " ms of writes, but switch " epoch " states " lost-ms " ms")))))

(defn- judge [history [service writes]]
  (let [all (reigns writes)
        kept (some-> (h/final history :numbers service) :value :numbers set)]
    {:acknowledged (count writes)
     :promotions (dec (count all))
     :lost (count (when kept (remove (comp kept :number) writes)))
     :whys (concat (two-writers service all)
                   (if kept
                     (keep (fn [[reign next-reign]] (excess history service kept reign next-reign)) (partition-all 2 1 all))
                     [(str service ": nobody could read the database at the end")]))}))

(defn check [history]
  (let [judged (map #(judge history %) (h/appends history))]
    (merge (h/verdict 20 (mapcat :whys judged))
           (apply merge-with + (map #(dissoc % :whys) judged)))))
