(ns quorate.checkers.aborts
  "A second abort changes nothing: no abort follows an abort."
  (:require [quorate.history :as h]))

(defn check [history]
  (h/verdict :aborts (for [service (keys (h/services history))
                           :let [switches (h/switches history service)]
                           [epoch {:keys [cause to]}] switches
                           :when (= :abort cause (:cause (get switches (dec epoch))))]
                       (str service ": epoch " epoch " aborted the abort of epoch " (dec epoch) ", and went to " to))))
