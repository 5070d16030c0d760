(ns jepsen.quorate.workload.lease
  "Each region's host runs a job under `quoratectl lease run`, and clients ask for leases over HTTP. Regions die or are cut off."
  (:require [clojure.string :as str]
            [jepsen.control :as c]
            [jepsen.generator :as gen]
            [jepsen.quorate.client :as client]
            [jepsen.quorate.ctl :as ctl]
            [jepsen.quorate.machine :as machine]
            [jepsen.quorate.nemesis.regions :as regions]
            [jepsen.quorate.workload.failover :as failover]
            [jepsen.quorate.world :as world]))

(def ^:private daemon "lease-run")
(def ^:private lease-ms 8000)

(defn- start-job! [test region]
  (machine/install-program! test region (:binaries test) "quoratectl")
  (c/upload "resources/job.py" (machine/path region "job.py"))
  (c/exec :touch (machine/path region "ticks"))
  (machine/start! region daemon (ctl/holder-environment! test region)
                  [(machine/path region "quoratectl") :lease :run (:name (:service test)) region :-- "/usr/bin/python3" "job.py" "ticks"]))

(defn- runs "The first and the last tick of each process." [text]
  (for [ticks (vals (group-by first (map #(str/split % #" ") (re-seq #"\d+ \d+" text))))]
    (mapv (comp parse-long second) [(first ticks) (last ticks)])))

(defn- read-jobs! [test _node op]
  (doseq [[region text] (c/on-nodes test (:hosts test) (fn [_ region] (c/exec :cat (machine/path region "ticks"))))
          [from to] (runs text)]
    (world/witnessed! test from :job {:region region :lasted (- to from)}))
  (assoc op :type :ok))

(defn workload []
  {:service (assoc failover/service
                   :policy (str "lease = '" lease-ms "ms'\n")
                   ;; The lease, its margin for drift, and 3 s to start.
                   :expectations {:idle-ms (+ lease-ms 1000 3000)})
   :after-service #(c/on-nodes % (:hosts %) start-job!)
   :stop-host #(machine/kill! % daemon)
   :generator (gen/stagger 1/8 (gen/mix (into [(client/asking :switches) (client/asking :hash) client/recent-evidence]
                                              (repeat 9 client/any-lease))))
   :final-generator {:f :jobs :value {}}
   :operations {:jobs read-jobs!}
   :troubles (regions/package [:region-dies :region-isolated :region-isolated :region-half-reachable :second-dies-first-returns])
   :control {:rule "no-lease-wait" :checker :lease :words "got the lease" :nemeses [] :troubles [:region-isolated]}})
