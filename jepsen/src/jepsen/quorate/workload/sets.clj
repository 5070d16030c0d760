(ns jepsen.quorate.workload.sets
  "Three active regions have two servers each. Servers and regions die or are drained, and one region always stays whole."
  (:require [jepsen.generator :as gen]
            [jepsen.quorate.client :as client]
            [jepsen.quorate.ctl :as ctl]
            [jepsen.quorate.nemesis.regions :refer [all-of hide-server!]]
            [jepsen.quorate.services :as services]
            [jepsen.quorate.truths :refer [truth!]]
            [jepsen.quorate.wait :as wait]
            [jepsen.quorate.world :as world]
            [jepsen.random :as rand]
            [quorate.regions :as regions]))

(def ^:private service
  {:name "pool" :active-all? true
   :regions [["west" ["192.0.2.10" "192.0.2.11"]] ["east" ["192.0.2.20" "192.0.2.21"]] ["far" ["192.0.2.30" "192.0.2.31"]]]
   ;; A server that fails again and again waits for up to 32 times `steady`.
   :expectations {:return-ms (+ services/bound-ms 3200)}})

(defn- note! [test addresses state on]
  (doseq [address addresses]
    (truth! test :server {:service (:name service) :address address :state state :on on})))

(defn- kill! [test addresses]
  (let [set-health! (fn [health] (run! #(regions/set-health! (world/server @(:world test) %) health) addresses))]
    (note! test addresses :dead true)
    (set-health! (rand/nth [:closed :hang]))
    (fn []
      (set-health! :up)
      (note! test addresses :dead false))))

(defn- drain! [test noun target addresses]
  (note! test addresses :drained true)
  ;; With 14 the drain is in force, and traffic has not left yet.
  (wait/until! "the drain is accepted"
               #(#{0 14} (:exit (ctl/call-any test noun "drain" target "--reason" "jepsen" "--wait" "1s"))))
  (fn []
    (ctl/insist! test noun "undrain" target)
    (note! test addresses :drained false)))

(defn- begin! [test kind]
  (let [[[region [one other :as both]] [_ elsewhere]] (rand/shuffle (:regions service))]
    (case kind
      :servers-die (kill! test [(rand/nth both) (rand/nth elsewhere)])
      :server-half-reachable (let [voters (ctl/leader-first test)]
                               (hide-server! test (world/server @(:world test) one) (take (quot (dec (count voters)) 2) voters)))
      :regions-die (kill! test (concat both elsewhere))
      :server-drained (drain! test "server" one [one])
      :drained-server-stops (all-of (drain! test "server" other [other]) (kill! test [other]))
      :last-undrained-server-dies (all-of (drain! test "server" one [one]) (kill! test [other]))
      :region-drained-and-another-dies (all-of (drain! test "region" region both) (kill! test elsewhere)))))

(defn- await-all-addresses! [test]
  (wait/until! "the record has all addresses" #(= (set (services/addresses service)) (set (:values (world/record test))))))

(defn workload []
  {:service service
   :after-service await-all-addresses!
   :generator (gen/stagger 1/3 (gen/mix [(client/asking :switches) (client/asking :hash) client/any-lease]))
   :troubles {:faults [:servers-die :regions-die :server-drained :drained-server-stops :last-undrained-server-dies
                       :region-drained-and-another-dies :server-half-reachable]
              :begin! begin!}
   :control {:rule "keep-dead-addresses" :checker :placement :words "but in the record" :nemeses [] :troubles [:servers-die]}})
