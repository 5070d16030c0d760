(ns quorate.checkers
  "Every checker with the invariant that it judges. Numbers and sentences are those of the crate's front page."
  (:require [quorate.checkers.aborts :as aborts]
            [quorate.checkers.bound :as bound]
            [quorate.checkers.delivery :as delivery]
            [quorate.checkers.durable :as durable]
            [quorate.checkers.epochs :as epochs]
            [quorate.checkers.lease :as lease]
            [quorate.checkers.linear :as linear]
            [quorate.checkers.live :as live]
            [quorate.checkers.observations :as observations]
            [quorate.checkers.outages :as outages]
            [quorate.checkers.placement :as placement]
            [quorate.checkers.quorum :as quorum]
            [quorate.checkers.record :as record]
            [quorate.checkers.resume :as resume]
            [quorate.checkers.silence :as silence]
            [quorate.checkers.stalls :as stalls]
            [quorate.checkers.states :as states]
            [quorate.checkers.success :as success]
            [quorate.checkers.superseded :as superseded]
            [quorate.checkers.writer :as writer]
            [quorate.checkers.writes :as writes]))

(def all
  "[invariant name check sentence]"
  [[1 "epochs" epochs/check "Epochs rise by exactly one, and at most one switch is open per service."]
   [2 "writes" writes/check "Every provider write names a committed intent, and its sender was confirmed leader."]
   [3 "quorum" quorum/check "An automatic switch needs a quorum of sites that see the old region down and the new one up."]
   [4 "silence" silence/check "Blind, silent or expired is never down."]
   [5 "record" record/check "A record is never empty, and never has a value that is no region's."]
   [6 "superseded" superseded/check "A write of a superseded epoch never lasts."]
   [7 "durable" durable/check "What was acknowledged survives kill -9 of any minority and the power loss of all."]
   [8 "states" states/check "Equal logs give equal states."]
   [9 "bound" bound/check "When a region is really down, DNS switches within the bound that the policy implies."]
   [10 "resume" resume/check "A leader lost during a switch costs time, never a second epoch or a half-written record."]
   [11 "outages" outages/check "One outage causes one switch, and no automatic switch returns to a region too soon."]
   [15 "live" live/check "No decision moves traffic from a live region to one that is down, unless a person named it."]
   [16 "delivery" delivery/check "Each record converges to the decision while its own provider works."]
   [17 "success" success/check "Nothing reports success that did not happen, and a late nameserver raises an alarm."]
   [18 "lease" lease/check "No two regions hold the lease at once."]
   [20 "writer" writer/check "One database accepts writes at a time, and no more is lost than the evidence says."]
   [24 "placement" placement/check "A record of several servers has those that live and are not drained."]
   [25 "stalls" stalls/check "With vouching, no loss of nodes stops writes."]
   [:aborts "aborts" aborts/check "A second abort changes nothing."]
   [:linearizability "linear" linear/check "Reads and switches of a service are linearizable."]
   [:observations "observations" observations/check "Acknowledged reports are never lost."]])

(defn judge
  "By checker name: its verdict."
  [history]
  (into (sorted-map) (for [[_ name check] all] [name (check history)])))

(defn violations [verdicts] (vec (mapcat :violations (vals verdicts))))

(defn missing-parts
  "What a history lacks for the verdicts to mean anything."
  [history]
  (remove nil? [(when-not (some #(= :setup (:f %)) history) "it has no :setup")
                (when-not (some integer? (map :process history)) "no client wrote into it")
                (when-not (some #(= :witness (:process %)) history) "no witness wrote into it")]))
