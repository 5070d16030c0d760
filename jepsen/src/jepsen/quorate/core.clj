(ns jepsen.quorate.core
  "The command line. README.md has the commands."
  (:require [clojure.string :as str]
            [clojure.tools.logging :refer [info]]
            [jepsen.cli :as cli]
            [jepsen.control :as c]
            [jepsen.generator :as gen]
            [jepsen.quorate.checker :as checker]
            [jepsen.quorate.client :as client]
            [jepsen.quorate.db :as db]
            [jepsen.quorate.fleet :as fleet]
            [jepsen.quorate.nemesis :as nemesis]
            [jepsen.quorate.net :as net]
            [jepsen.quorate.remote :as remote]
            [jepsen.quorate.services :as services]
            [jepsen.quorate.workload.database :as database]
            [jepsen.quorate.workload.failover :as failover]
            [jepsen.quorate.workload.lease :as lease]
            [jepsen.quorate.workload.register :as register]
            [jepsen.quorate.workload.sets :as sets]
            [jepsen.random :as rand]
            [jepsen.store :as store]
            [jepsen.tests :as tests]))

(def workloads
  "By name: a function that makes the parts of a workload.

    :service                        see jepsen.quorate.services
    :generator, :final-generator    what clients do
    :operations                     by :f, how a client does what jepsen.quorate.client does not know
    :troubles                       what happens to the service: a package as in jepsen.quorate.nemesis
    :control                        a :rule to break, the :checker that must object with certain :words, and the :nemeses and :troubles
    :before-cluster, :after-service, :node-tables
                                    its share of the set-up
    :stop-host                      with this, each region has a host"
  {"register" register/workload "failover" failover/workload "sets" sets/workload "lease" lease/workload "database" database/workload})

(defn- names "The names in a list with commas." [list]
  (mapv keyword (remove str/blank? (str/split list #","))))

(defn- with-control
  "The options of a run against the workload's broken rule."
  [opts]
  (let [{:keys [rule checker words nemeses troubles]} (get-in opts [:parts :control])]
    (cond-> (assoc opts :sabotage rule :must-fail checker :must-say words :nemeses nemeses)
      troubles (assoc-in [:parts :troubles :faults] troubles))))

(defn- with-machines
  "Jepsen's :nodes are the :sites, which can run a node, and the :hosts of the regions."
  [{:keys [netns? voters parts] :as opts}]
  (let [sites (if netns? (mapv #(str "n" (inc %)) (range (inc voters))) (vec (:nodes opts)))
        hosts (when (:stop-host parts) (services/regions (:service parts)))
        machines (into sites hosts)]
    (assoc opts :sites sites :hosts hosts :nodes machines :concurrency (count machines)
           :addresses (when netns? (zipmap machines (map remote/address (iterate inc 1)))))))

(defn- mistake [{:keys [netns? hosts sites voters nemeses old-binaries]}]
  (let [has? (set nemeses)]
    (cond
      (and hosts (not netns?)) "this workload needs --remote-kind netns"
      (< (count sites) (if (has? :membership) (inc voters) voters)) "too few nodes: one for each voter, and a spare for membership"
      (and (has? :upgrade) (not old-binaries)) "the nemesis upgrade needs --old-binaries")))

(defn- generator [{:keys [parts] :as opts}]
  ;; Clients go on until the last trouble has ended, so that its switch is judged too.
  (gen/phases (gen/nemesis [(gen/time-limit (:time-limit opts) (nemesis/schedule opts)) (nemesis/finish opts)]
                           (nemesis/until-finished (:generator parts)))
              (gen/sleep nemesis/settling-seconds)
              (gen/clients (:final-generator parts))
              (gen/clients (apply gen/phases (map client/surely [:switches :status :members])))))

(defn quorate-test [given]
  ;; The same seed gives the same choices, as far as the threads make them in the same order.
  (info "seed" (:seed given))
  (alter-var-root #'rand/rng (constantly (rand/thread-local-random (:seed given))))
  (let [chosen (assoc given :parts ((get workloads (:workload given))) :nemeses (:nemesis given) :netns? (= "netns" (:remote-kind given)))
        {:keys [netns? nodes parts] :as opts} (with-machines (if (:control chosen) (with-control chosen) chosen))]
    (when-let [why (mistake opts)]
      (binding [*out* *err*] (println why))
      (System/exit 254))
    (when netns?
      (remote/up! nodes)
      (when-not (:leave-db-running? opts)
        (.addShutdownHook (Runtime/getRuntime) (Thread. ^Runnable #(remote/down! nodes)))))
    (merge tests/noop-test
           opts
           {:name (str "quorate-" (:workload opts))
            :service (:service parts)
            :remote (if netns? remote/netns c/ssh)
            :net (net/nftables)
            :db (db/->Quorate)
            :client (client/client)
            :nemesis (nemesis/nemesis opts)
            :checker (checker/all)
            :generator (generator opts)
            :pki (str (or (System/getenv "TMPDIR") "/tmp") "/quorate-jepsen-" (System/currentTimeMillis))
            :world (atom nil)
            :finished (promise)
            :fleet (fleet/fleet (take (:voters opts) (:sites opts)))
            :nonserializable-keys [:world :finished :fleet :parts]})))

(def options
  [[nil "--workload NAME" (str/join ", " (keys workloads)) :default "failover" :validate [workloads "no such workload"]]
   [nil "--voters NUMBER" "The size of the cluster" :default 3 :parse-fn parse-long :validate [#{3 5} "3 or 5"]]
   [nil "--nemesis NAMES" (str "With commas, any of " (str/join ", " (map name (keys nemesis/packages))))
    :default [:partition :kill :pause :slow-disk :provider :late-write :membership] :default-desc "all but clock and upgrade"
    :parse-fn names :validate [#(every? nemesis/packages %) "no such nemesis"]]
   [nil "--seed NUMBER" "Repeats the random choices of the run with this seed; a new one by default"
    :default (rem (System/currentTimeMillis) 1000000) :parse-fn parse-long :validate [some? "a number"]]
   [nil "--sabotage RULE" "Makes a quorated with the feature testing break this rule"]
   [nil "--control" "Breaks the workload's own rule, and succeeds only if its checker notices"]
   [nil "--remote-kind KIND" "ssh, or netns for namespaces of this machine" :default "ssh"
    :validate [#{"ssh" "netns"} "ssh or netns"]]
   [nil "--control-address IP" "The address at which nodes reach this machine; needed with ssh"]
   [nil "--binaries DIR" "The directory of quorated and quoratectl" :default "../target/debug"]
   [nil "--old-binaries DIR" "The programs with which the nodes begin, for the nemesis upgrade"]])

(defn- yielding
  "Jepsen deletes and creates links such as store/latest. If another run creates one in between, that one stays."
  [update-link!]
  (fn [test link]
    (try (update-link! test link)
         (catch java.nio.file.FileAlreadyExistsException _ nil))))

(defn -main [& args]
  (alter-var-root #'store/update-symlink! yielding)
  (cli/run! (merge (cli/single-test-cmd {:test-fn quorate-test :opt-spec options}) (cli/serve-cmd)) args))
