(ns quorate.checkers.superseded
  "Invariant 6: a write of a superseded epoch never lasts: refused (grades A and B), or found and undone within one reconcile
  interval (grade C).

  Time during a fault does not count against the interval, because a provider that cannot be reached cannot be corrected."
  (:require [quorate.history :as h]))

(defn- steps
  "The writes that went back to an older epoch, as {:write :highest :undone}. :undone is the next good write."
  [writes good?]
  (loop [writes (seq writes), highest 0, found []]
    (if-let [write (first writes)]
      (let [epoch (or (get-in write [:value :epoch]) 0)]
        (if (and (>= epoch highest) (good? write))
          (recur (next writes) epoch found)
          (let [wanted (max highest epoch)]
            (recur (next writes) wanted
                   (conj found {:write write :highest wanted
                                :undone (first (filter #(and (>= (or (get-in % [:value :epoch]) 0) wanted) (good? %))
                                                       (next writes)))})))))
      found)))

(defn- consistent?
  "Whether values and fence belong to the same intent. At grade C they are written one after the other, and either may be late."
  [history service]
  (let [switches (h/switches history service)
        values (get-in (h/services history) [service :values])]
    (fn [write]
      (let [switch (get switches (get-in write [:value :epoch]))]
        (and (h/accepted? write)
             (or (nil? switch) (= (set (get values (:to switch))) (set (get-in write [:value :values])))))))))

(defn- landed [service {:keys [write highest]}]
  (let [epoch (get-in write [:value :epoch])]
    (if (or (nil? epoch) (= epoch highest))
      (str service ": at " (h/ms (:time write)) " ms the values were not those of epoch " highest)
      (str service ": a write of epoch " epoch " landed over epoch " highest))))

(defn- lasting
  "At grade C: the late writes that were not undone in time."
  [history service provider]
  (let [faults (h/hindered history service provider)
        allowed (h/ms->ns (+ (get-in (h/services history) [service :reconcile-ms]) (:slack-ms (h/setup history))))]
    (for [{:keys [write undone] :as step} (steps (filter h/visible? (h/record-writes history service provider))
                                                 (consistent? history service))
          :let [from (:time write)
                to (if undone (:time undone) (h/end history))
                lasted (h/unexcused faults from to)]
          :when (> lasted allowed)]
      (str (landed (h/record-name service provider) step) " and lasted " (h/ms lasted) " ms without a fault, but at most "
           (h/ms allowed) " ms are allowed"))))

(defn check [history]
  (h/verdict 6 (for [service (keys (h/services history))
                     [provider grade] (h/records history service)
                     why (if (= :C grade)
                           (lasting history service provider)
                           (map #(landed (h/record-name service provider) %)
                                (steps (filter h/accepted? (h/record-writes history service provider)) (constantly true))))]
                 why)))
