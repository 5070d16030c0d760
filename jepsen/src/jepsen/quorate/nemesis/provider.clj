(ns jepsen.quorate.nemesis.provider
  "Faults of the DNS provider."
  (:require [jepsen.quorate.truths :refer [fault!]]
            [quorate.witness :as witness]))

(def ^:private behaviours
  {:provider-delay {:kind :delay :ms 2000} :provider-drop-answer {:kind :drop-answer}
   :provider-429 {:kind :busy} :provider-500 {:kind :error}})

(defn misbehave! [test kind behaviour]
  (let [{:keys [witness]} @(:world test)]
    (fault! test kind :start)
    (witness/set-fault! witness behaviour)
    (fn []
      (witness/set-fault! witness {:kind :none})
      (fault! test kind :stop))))

(def failures {:faults (keys behaviours) :begin! #(misbehave! %1 %2 (behaviours %2))})

(def late-writes
  "The next write is applied only after one of a later epoch. That excuses no deadline."
  {:faults [:late-write]
   :begin! (fn [test _] (witness/hold-next-write! (:witness @(:world test))) nil)})
