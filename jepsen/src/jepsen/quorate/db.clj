(ns jepsen.quorate.db
  "Sets up a run in order: the world, the nodes, the regions' hosts, the service, and what holds its leases."
  (:require [clojure.java.io :as io]
            [jepsen.control :as c]
            [jepsen.db :as db]
            [jepsen.quorate.ctl :as ctl]
            [jepsen.quorate.fleet :as fleet]
            [jepsen.quorate.machine :as machine]
            [jepsen.quorate.net :as net]
            [jepsen.quorate.node :as node]
            [jepsen.quorate.services :as services]
            [jepsen.quorate.wait :as wait]
            [jepsen.quorate.world :as world]))

(defn- start-world! [test]
  (let [node-of (fn [address] (some #(when (= address (net/address test %)) (fleet/number test %)) (:sites test)))]
    (reset! (:world test)
            (world/start! {:ip (world/gateway-of test) :dir (str (:pki test) "/named") :service (:service test) :node-of node-of}))))

(defn- form! [test]
  (let [voters (fleet/nodes test)
        binaries (if (some #{:upgrade} (:nemeses test)) (:old-binaries test) (:binaries test))]
    (c/on-nodes test voters #(node/install! %1 %2 binaries))
    (wait/until! "the cluster is formed"
                 #(zero? (:exit (apply ctl/call test [(first voters)] "member" "init" (map (partial node/member test) voters)))))
    (wait/until! "a leader is elected" #(ctl/leader test voters))))

(defn- apply-service! [test]
  (let [file (io/file (:pki test) "service.toml")]
    (spit file (services/file (:service test) #(world/health-url @(:world test) %)))
    (ctl/insist! test "service" "apply" "--yes" (str file))
    (wait/until! "the service serves"
                 #(let [{:keys [phase regions]} (ctl/verdict test)]
                    (and (= "serving" phase) (every? (comp #{"up"} :verdict) regions))))))

(defn- set-up! [test]
  (let [{:keys [before-cluster after-service] :or {before-cluster identity after-service identity}} (:parts test)]
    (ctl/pki! test "init" "--cluster" world/cluster)
    (ctl/pki! test "issue" "--person" "jepsen" "--role" "admin")
    (start-world! test)
    (before-cluster test)
    (form! test)
    (apply-service! test)
    (after-service test)))

(defrecord Quorate []
  db/DB
  (setup! [_ _test machine] (c/exec :mkdir :-p (machine/path machine)))
  (teardown! [_ test machine]
    (if (some #{machine} (:hosts test))
      ((:stop-host (:parts test)) machine)
      (machine/kill! machine node/daemon))
    (c/exec :rm :-rf (machine/path machine))
    (when (= machine (first (:nodes test)))
      (some-> @(:world test) world/stop!)))

  db/Primary
  (primaries [_ test] (keep identity [(ctl/leader test (fleet/nodes test))]))
  (setup-primary! [_ test _machine] (set-up! test))

  db/Kill
  (kill! [_ _test machine] (machine/kill! machine node/daemon))
  (start! [_ test machine] (node/start! test machine))

  db/Pause
  (pause! [_ _test machine] (machine/signal! machine node/daemon :-STOP))
  (resume! [_ _test machine] (machine/signal! machine node/daemon :-CONT))

  db/LogFiles
  (log-files [_ _test machine] (machine/log-files machine)))
