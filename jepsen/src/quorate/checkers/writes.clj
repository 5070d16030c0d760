(ns quorate.checkers.writes
  "Invariant 2: every provider write names a committed intent; its sender was confirmed leader after that intent was
  committed.

  The witness knows who sent what and when, and the nemesis knows which nodes were isolated. A node that was isolated for longer
  than a leader's lease cannot have been a confirmed leader."
  (:require [quorate.history :as h]))

(defn- intents [history switches-of {{:keys [service epoch values outcome]} :value :as write}]
  (let [{:keys [cluster]} (h/setup history)
        switches (switches-of service)
        switch (get switches epoch)
        wanted (h/values-of history service switch)]
    (cond
      (empty? switches) []
      ;; The values are published first, while the fence is the old one or missing.
      (= :partial outcome)
      (when (not-any? #(= (set (get-in (h/services history) [service :values (:to %)])) (set values))
                      (vals switches))
        [(str service ": the values " (vec values) " were published, which belong to no intent")])
      (nil? epoch) [(str service ": a write without a fence" (when cluster (str " of " cluster)))]
      (and (nil? switch) (or (> epoch (apply max (keys switches))) (h/listed? history service epoch)))
      [(str service ": a write names epoch " epoch ", but there is no such intent")]
      (nil? switch) []
      (h/ahead-of-fence? history switches write) []
      ;; A refused write must carry the values of its own intent, too.
      (not= wanted (set values))
      [(str service ": a write of epoch " epoch " sets " (vec values) ", but its intent says " (vec wanted))]
      :else [])))

(defn- isolated-sender [history isolated-of write]
  (let [{:keys [lease-ms slack-ms]} (h/setup history)
        sender (get-in write [:value :from])
        at (or (get-in write [:value :arrived]) (:time write))
        since (- at (h/ms->ns (+ lease-ms slack-ms)))]
    (when (and sender (h/covers? (isolated-of sender) since at))
      [(str "node " sender " wrote epoch " (get-in write [:value :epoch]) " of " (get-in write [:value :service])
            " at " (h/ms at) " ms, although it was isolated for more than " (+ lease-ms slack-ms) " ms")])))

(defn- too-early
  "A manual switch cannot be written before an operator asked for it."
  [history]
  (let [asked (into {} (for [op (h/pairs history)
                             :let [done (:completed op)]
                             :when (and (= :switch (:f op)) (= :ok (:type done)))]
                         [[(get-in done [:value :service]) (get-in done [:value :epoch])] (:time op)]))]
    (for [{:keys [time] {:keys [service epoch arrived]} :value} (h/writes history)
          :let [begun (get asked [service epoch])
                at (or arrived time)]
          :when (and begun (< at begun))]
      (str service ": epoch " epoch " was written " (h/ms (- begun at)) " ms before the operator asked for it"))))

(defn check [history]
  (let [switches-of (memoize #(h/switches history %))
        isolated-of (memoize #(vec (h/node-spans history % [:isolated])))
        writes (h/writes history)]
    (h/verdict 2 (distinct (concat (mapcat #(intents history switches-of %) writes)
                                   (mapcat #(isolated-sender history isolated-of %) writes)
                                   (too-early history))))))
