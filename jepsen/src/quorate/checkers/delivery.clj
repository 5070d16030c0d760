(ns quorate.checkers.delivery
  "Invariant 16: each record converges to the decision in effect while its own provider works, whatever other providers do.

  Within :delivery-ms of a decision each record has its fence, or a later one. Time in which the cluster or the record's own
  provider has a fault does not count. A fault of another provider excuses nothing."
  (:require [quorate.history :as h]))

(defn- deliveries
  "For each decision, how long the record took without a fault: {:epoch :took :arrived?}."
  [history service provider]
  (let [excluded (h/merged (h/prolonged (h/hindered history service provider) (:grace-ms (h/setup history))))
        accepted (filterv h/accepted? (h/record-writes history service provider))
        end (h/end history)]
    (for [[epoch decided] (h/first-seen history service)
          :let [arrived (:time (first (filter #(>= (or (get-in % [:value :epoch]) 0) epoch) accepted)))
                until (max decided (or arrived end))]]
      {:epoch epoch :took (h/unexcused excluded decided until) :arrived? (some? arrived)})))

(defn check [history]
  (let [all (for [[service {:keys [delivery-ms]}] (h/services history)
                  :when delivery-ms
                  [provider _] (h/records history service)
                  delivery (deliveries history service provider)]
              (assoc delivery :record (h/record-name service provider) :allowed-ms delivery-ms))]
    (assoc (h/verdict 16 (for [{:keys [record epoch took arrived? allowed-ms]} all
                               :when (> (h/ms took) allowed-ms)]
                           (str record ": epoch " epoch (if arrived? " arrived only after " " had not arrived after ") (h/ms took)
                                " ms in which its provider worked; the bound is " allowed-ms " ms")))
           :deliveries (count all)
           :longest-ms (h/ms (reduce max 0 (map :took all))))))
