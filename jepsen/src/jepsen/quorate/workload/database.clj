(ns jepsen.quorate.workload.database
  "Clients append numbers at both regions' PostgreSQL all the time, while the primary moves by plan and in outages."
  (:require [jepsen.control :as c]
            [jepsen.generator :as gen]
            [jepsen.quorate.client :as client]
            [jepsen.quorate.ctl :as ctl]
            [jepsen.quorate.machine :as machine]
            [jepsen.quorate.nemesis.databases :as databases]
            [jepsen.quorate.nemesis.regions :as regions]
            [jepsen.quorate.postgres :as postgres]
            [jepsen.quorate.services :as services]
            [jepsen.quorate.sql :as sql]
            [jepsen.quorate.world :as world]))

(def ^:private lease-ms 20000)
(def ^:private switch-ms "Detection, the lease, and 5 s to promote." (+ services/bound-ms lease-ms 5000))

(def ^:private service
  {:name "shop"
   :regions [["west" ["192.0.2.10"]] ["east" ["192.0.2.20"]]]
   :tables (str "[[gate]]\naction = 'lag'\nmax_lag = '1m'\ntimeout = '10s'\n"
                "[[step]]\naction = 'fence'\nphase = 'fence'\noutage = 'try'\ntimeout = '4s'\n"
                "[[step]]\naction = 'catch-up'\nphase = 'fence'\noutage = 'try'\ntimeout = '4s'\n"
                "[[step]]\nwait = 'lease'\nphase = 'fence'\nunless = 'fence'\n"
                "[[step]]\naction = 'promote'\nphase = 'promote'\n")
   :policy (str "lease = '" lease-ms "ms'\npromotion = 'automatic'\n")
   :expectations {:bound-ms switch-ms :delivery-ms switch-ms :stall-ms 3000}})

(defn- create-servers! [test]
  (machine/on test "west" postgres/create-primary!)
  (machine/on test "east" #(postgres/create-replica! %1 %2 "west")))

(defn- start-watchdogs! [test]
  (c/on-nodes test (:hosts test) postgres/start-watchdog!)
  (databases/await-standby! test))

(defn- stop-host! [region]
  (machine/kill! region postgres/watchdog)
  (postgres/stop! region :immediate))

(defn- attend!
  "An operator retries a step that has failed. Nobody skips one."
  [test node op]
  (ctl/complete op (client/call test node "verdict" "get" (:name service))
                (fn [json]
                  {:retried? (and (= "step" (get-in json [:verdict :step_progress :held_by]))
                                  (zero? (:exit (client/call test node "switch" "retry" (:name service)))))})))

(defn- read-numbers! [test _node op]
  (-> (assoc op :type :ok) (assoc-in [:value :numbers] (sql/numbers test (regions/in-record test)))))

(defn- appends "One region gets the even numbers, and the other the odd ones." [region start]
  (let [number (atom start)]
    (gen/delay 1/10 (fn [] {:f :append :value {:service (:name service) :region region :number (swap! number + 2)}}))))

(defn- last-evidence [test _context]
  {:f :evidence :value {:service (:name service) :epoch (:epoch (world/record test))}})

(defn workload []
  {:service service
   :before-cluster create-servers!
   :node-tables postgres/action-tables
   :after-service start-watchdogs!
   :stop-host stop-host!
   :generator (gen/reserve 1 (appends "west" 0)
                           1 (appends "east" 1)
                           1 (gen/delay 2 (client/asking :attend))
                           (gen/stagger 1/2 (gen/mix [(client/asking :switches) (client/asking :hash) client/recent-evidence])))
   :final-generator (gen/phases (gen/limit 3 last-evidence) (client/surely :numbers))
   :operations {:append (partial sql/append! (atom {})) :attend attend! :numbers read-numbers!}
   :troubles (databases/package lease-ms)
   :control {:rule "no-lease-wait" :checker :writer :words "two writers" :nemeses [] :troubles [:primary-isolated]}})
