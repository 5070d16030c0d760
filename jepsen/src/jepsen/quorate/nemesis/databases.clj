(ns jepsen.quorate.nemesis.databases
  "Troubles of the primary database. After each switch, the old primary becomes the replica."
  (:require [jepsen.quorate.ctl :as ctl]
            [jepsen.quorate.machine :as machine]
            [jepsen.quorate.nemesis.regions :as regions]
            [jepsen.quorate.postgres :as postgres]
            [jepsen.quorate.truths :refer [truth!]]
            [jepsen.quorate.wait :as wait]))

(defn await-standby! [test]
  (ctl/insist! test "switch" "drill" (:name (:service test)))
  (wait/until! "the service is protected" #(when-let [verdict (ctl/verdict test)] (nil? (:not_protected verdict)))))

(defn- isolate!
  "Replication ends first, so that the switch is certain to lose writes."
  [test primary standby]
  (let [mend! (regions/cut-host! test primary [standby])]
    (Thread/sleep 1000)
    (regions/all-of mend! (regions/isolate! test primary))))

(defn- cause! [test kind primary standby]
  (let [at-primary (fn [f] (machine/on test primary (fn [_ _] (f))))]
    (case kind
      :planned-switch (do (ctl/insist! test "switch" "start" (:name (:service test)) "--to" standby "--yes") nil)
      :primary-crashes (do (at-primary #(postgres/stop! primary :immediate)) (regions/kill! test primary))
      :primary-isolated (isolate! test primary standby)
      ;; The standby vouches for it until the switch begins.
      :primary-loses-nodes (regions/all-of (regions/cut-host! test primary (:sites test)) (regions/kill! test primary))
      ;; Only the kernel can stop this one.
      :primary-isolated-without-watchdog (let [mend! (isolate! test primary standby)]
                                           (at-primary #(machine/kill! primary postgres/watchdog))
                                           (regions/all-of mend! #(machine/on test primary postgres/start-watchdog!))))))

(defn- switch! [test kind]
  (let [primary (regions/in-record test)
        standby (first (remove #{primary} (:hosts test)))
        note! #(truth! test :handover {:service (:name (:service test)) :planned? (= :planned-switch kind) :on %})]
    (note! true)
    (let [mend! (cause! test kind primary standby)]
      (fn []
        (try
          (wait/until! (str standby " serves") #(= [standby "serving"] ((juxt :active_region :phase) (ctl/verdict test))))
          (finally (when mend! (mend!))))
        (note! false)
        (machine/on test primary #(postgres/rejoin! %1 %2 standby))
        (await-standby! test)))))

(defn- lose-nodes!
  "No watchdog reaches a node for more than two leases, with the rest of the round. The primary must write on."
  [test lease-ms]
  (let [mend! (apply regions/all-of (mapv #(regions/cut-host! test % (:sites test)) (:hosts test)))]
    (Thread/sleep (long (* 3/2 lease-ms)))
    (regions/all-of mend! #(await-standby! test))))

(defn package [lease-ms]
  {:faults [:planned-switch :planned-switch :planned-switch :primary-crashes :primary-isolated :primary-loses-nodes
            :primary-isolated-without-watchdog :watchdogs-lose-nodes]
   :begin! (fn [test kind] (if (= :watchdogs-lose-nodes kind) (lose-nodes! test lease-ms) (switch! test kind)))})
