(ns jepsen.quorate.nemesis.processes
  "kill -9 and SIGSTOP of nodes."
  (:require [jepsen.control :as c]
            [jepsen.db :as db]
            [jepsen.quorate.ctl :as ctl]
            [jepsen.quorate.fleet :as fleet]
            [jepsen.quorate.truths :refer [fault! state!]]))

(defn- victims [test kind]
  (let [voters (count (fleet/voters test))]
    (vec (take (case kind
                 (:kill-leader :pause-leader) 1
                 (:kill-minority :pause-minority) (quot (dec voters) 2)
                 :kill-all voters)
               (ctl/leader-first test)))))

(defn- begin! [state stop! continue! test kind]
  (let [nodes (victims test kind)
        ;; The others must keep the deadlines once they have elected a leader.
        majority-left? (not= :kill-all kind)]
    (fault! test kind :start)
    (c/on-nodes test nodes (partial stop! (:db test)))
    (state! test nodes state true)
    (when majority-left? (fault! test kind :stop))
    (fn []
      (state! test nodes state false)
      (c/on-nodes test nodes (partial continue! (:db test)))
      (when-not majority-left? (fault! test kind :stop)))))

(def kills {:faults [:kill-leader :kill-minority :kill-all] :begin! (partial begin! :dead db/kill! db/start!)})

(def pauses {:faults [:pause-leader :pause-minority] :begin! (partial begin! :paused db/pause! db/resume!)})
