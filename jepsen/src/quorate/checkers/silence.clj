(ns quorate.checkers.silence
  "Invariant 4: blind, silent or expired is never down.

  Opinions expire. So a node that was killed, paused, isolated or blind for longer than that must not count as down, nor must a
  node for which the region was never dead."
  (:require [quorate.history :as h]))

(defn- votes [history]
  (for [service (keys (h/services history))
        :let [times (h/first-seen history service)]
        {:keys [epoch cause from regions] of :service} (h/evidence history)
        :when (and (= service of) (= :failover cause))
        :let [at (get times epoch)]
        :when at
        region regions :when (= from (:region region))
        vote (:votes region) :when (= :down (:opinion vote))]
    {:service service :epoch epoch :from from :at at :node (:node vote) :site (:site vote)}))

(defn check [history]
  (let [{:keys [slack-ms]} (h/setup history)
        truths (h/truths history)]
    (h/verdict
     4 (mapcat
        (fn [{:keys [service epoch from at node site]}]
          (let [{:keys [ttl-ms window-ms]} (get (h/services history) service)
                since (- at (h/ms->ns (+ ttl-ms slack-ms)))
                silent (filter #(h/covers? (h/node-spans truths node [%]) since at) [:dead :paused :blind :isolated])]
            (cond
              (seq silent)
              [(str service ": epoch " epoch " counts a vote of " site " that " from " is down, but " site " was " (name (first silent))
                    " for more than " (+ ttl-ms slack-ms) " ms")]
              (not (h/meets? (h/region-spans truths service from node) (- at (h/ms->ns window-ms)) at 0))
              [(str service ": epoch " epoch " counts a vote of " site " that " from " is down, but it was not dead for " site)])))
        (votes history)))))
