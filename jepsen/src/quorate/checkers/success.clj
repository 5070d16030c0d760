(ns quorate.checkers.success
  "Invariant 17: nothing reports success that did not happen, and a nameserver that stays behind raises an alarm.

  A switch is written only after every provider accepted it, and observed only after the late nameserver answered its values.
  That nameserver logs each new answer as :late-answer before it gives it, so the order of the history decides, and no timing.
  Only the alarm has a deadline, :alarm-ms without a fault of the cluster."
  (:require [quorate.history :as h]))

(defn- first-reported
  "By epoch: when a list first gave the switch one of these statuses."
  [history service statuses]
  (reduce (fn [times [epoch time]] (update times epoch #(or % time)))
          (sorted-map)
          (for [{:keys [time value]} (h/lists history service)
                {:keys [epoch status]} (:switches value)
                :when (statuses status)]
            [epoch time])))

(defn- unwritten [history service]
  (for [[provider _] (h/records history service)
        ;; The witness notes a write after the server has it, so its arrival counts.
        :let [accepted (vec (for [{:keys [time value]} (filter h/accepted? (h/record-writes history service provider))]
                              [(:epoch value) (or (:arrived value) time)]))]
        [epoch time] (first-reported history service #{:written :observed})
        :when (not-any? (fn [[written at]] (and (= epoch written) (<= at time))) accepted)]
    (str (h/record-name service provider) ": epoch " epoch " was reported as written at " (h/ms time)
         " ms, but the provider had not accepted it")))

(defn- late-answers [history service]
  (filterv #(= service (get-in % [:value :service])) (h/infos history :witness :late-answer)))

(defn- behind?
  "Whether the late nameserver never answered this region in [from to]."
  [history service answers region from to]
  (let [[before since] (split-with #(<= (:time %) from) answers)
        given (concat (take-last 1 before) (take-while #(<= (:time %) to) since))]
    (not-any? #(= region (h/region-with history service (get-in % [:value :values]))) given)))

(defn- unobserved [history service answers unseen]
  (let [switches (h/switches history service)]
    (for [[epoch time] (first-reported history service #{:observed})
          :let [region (:to (get switches epoch))]
          :when (behind? history service answers region (unseen epoch) time)]
      (str service ": epoch " epoch " was reported as observed at " (h/ms time) " ms, but a nameserver had not answered " region))))

(defn- overdue
  "The reads of the verdict that must show an alarm."
  [history service answers unseen]
  (let [alarm (h/ms->ns (get-in (h/services history) [service :alarm-ms]))
        ;; The log's time stands still without a leader.
        excluded (h/merged (h/prolonged (h/fault-spans history (complement h/provider-fault?)) (:grace-ms (h/setup history))))
        seen (h/first-seen history service)]
    (for [{:keys [f completed] asked :time} (h/pairs history)
          :let [{:keys [epoch region] of :service} (:value completed)
                decided (get seen (or epoch 0))]
          :when (and (= :verdict f) (= :ok (:type completed)) (= service of) decided)
          :when (> (h/unexcused excluded decided asked) alarm)
          :when (behind? history service answers region (unseen epoch) (:time completed))]
      completed)))

(defn- no-alarm [{:keys [time] {:keys [service epoch region stalled]} :value}]
  (when-not stalled
    (str service ": at " (h/ms time) " ms a nameserver had still not answered " region " of epoch " epoch ", and no alarm was on")))

(defn check [history]
  (let [services (keys (h/services history))
        late (for [service services
                   :let [answers (late-answers history service)]
                   :when (seq answers)]
               [history service answers (h/last-unseen history service)])
        due (mapcat #(apply overdue %) late)]
    (assoc (h/verdict 17 (concat (mapcat #(unwritten history %) services)
                                 (mapcat #(apply unobserved %) late)
                                 (keep no-alarm due)))
           :alarms-due (count due))))
