(ns jepsen.quorate.workload.failover
  "Regions die, hang, flap or become half-reachable. The clients read the switches and their evidence."
  (:require [jepsen.generator :as gen]
            [jepsen.quorate.client :as client]
            [jepsen.quorate.nemesis.regions :as regions]))

(def service {:name "app" :regions [["west" ["192.0.2.10"]] ["east" ["192.0.2.20"]] ["far" ["192.0.2.30"]]]})

(defn workload []
  {:service service
   :generator (gen/stagger 1/3 (gen/mix [(client/asking :switches) (client/asking :hash) client/recent-evidence]))
   :troubles (regions/package [:region-dies :region-hangs :region-flaps :region-half-reachable :region-mostly-unreachable
                               :second-dies-unwritten :second-dies-unconfirmed :second-dies-first-returns])
   :control {:rule "no-fence" :checker :superseded :words "landed over" :nemeses [:late-write] :troubles [:region-dies]}})
