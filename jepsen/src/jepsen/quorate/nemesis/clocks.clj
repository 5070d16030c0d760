(ns jepsen.quorate.nemesis.clocks
  "The time of day jumps at the leader and one more node, through libfaketime. That excuses no deadline."
  (:require [jepsen.quorate.ctl :as ctl]
            [jepsen.quorate.lease :as lease]
            [jepsen.quorate.machine :as machine]
            [jepsen.quorate.node :as node]
            [jepsen.quorate.wait :as wait]
            [jepsen.random :as rand]))

(defn- jump! [test victim seconds]
  (machine/on test victim (fn [_ _] (node/set-clock! victim seconds))))

(defn- begin! [test kind]
  (let [[leader follower] (ctl/leader-first test)
        ;; TSIG tolerates 300 s.
        seconds (* (if (= :clock-ahead kind) 1 -1) (+ 30 (rand/long 210)))]
    (jump! test leader seconds)
    (jump! test follower (- seconds))
    ;; A node's HTTP server renews its Date only when its time advances.
    (let [ahead (if (pos? seconds) leader follower)]
      (wait/until! "the node's clock jumps, which takes a dynamically linked quorated"
                   #(> (lease/date-ms test ahead) (+ (System/currentTimeMillis) 20000))))
    (fn [] (run! #(jump! test % 0) [leader follower]))))

(def package {:faults [:clock-ahead :clock-back] :begin! begin!})
