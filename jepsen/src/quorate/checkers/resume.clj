(ns quorate.checkers.resume
  "Invariant 10: a leader lost at any instant of a switch costs time, never a second epoch, a half-written record or a stuck
  service.

  All writes of an epoch have the same values. At the end each service serves, with the records and the fences of its last epoch."
  (:require [quorate.history :as h]))

(defn- two-ways [history]
  (for [service (keys (h/services history))
        :let [switches (h/switches history service)
              complete (remove #(h/ahead-of-fence? history switches %) (h/accepted history service))]
        [epoch writes] (group-by #(get-in % [:value :epoch]) complete)
        :let [values (distinct (map #(set (get-in % [:value :values])) writes))]
        :when (> (count values) 1)]
    (str service ": epoch " epoch " was written with " (count values) " different values: " (mapv vec values))))

(defn- wrong-record [history service status provider]
  (let [record (last (filter #(and (= service (:service %)) (= provider (:provider %)))
                             (map :value (h/infos history :witness :final-record))))
        wanted (h/values-of history service (assoc (get (h/switches history service) (:epoch status 0)) :to (:region status)))
        named (h/record-name service provider)]
    [(when (and record (not= wanted (set (:values record))))
       (str named ": at the end it serves " (:region status) ", but the record is " (vec (:values record))))
     (when (and record (not= (:epoch record) (:epoch status)))
       (str named ": at the end its epoch is " (:epoch status) ", but the fence has " (:epoch record)))]))

(defn- at-end [history]
  (for [service (keys (h/services history))
        :let [status (:value (h/final history :status service))]
        :when status
        why (cons (when (not= :serving (:phase status))
                    (str service ": at the end it does not serve, but is " (name (:phase status)) " under epoch " (:epoch status)
                         (when (:stalled status) (str ", " (:stalled status)))))
                  (mapcat #(wrong-record history service status %) (keys (h/records history service))))
        :when why]
    why))

(defn check [history]
  (h/verdict 10 (concat (two-ways history) (at-end history))))
