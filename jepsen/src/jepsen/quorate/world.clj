(ns jepsen.quorate.world
  "Everything outside the cluster, on the control node: the witness, its DNS server, the regions, and the log of what happened.

  The log has this JVM's nanoseconds; `jepsen.quorate.checker` converts them to Jepsen's clock."
  (:require [clojure.java.io :as io]
            [clojure.string :as str]
            [jepsen.quorate.remote :as remote]
            [jepsen.quorate.services :as services :refer [zone]]
            [quorate.regions :as regions]
            [quorate.witness :as witness])
  (:import (java.util.concurrent TimeUnit)))

(def cluster "jepsen")
(def key-name "quorate-key")
(def key-secret "bm90IGEgc2VjcmV0OiBhIHRlc3Qga2V5LCAzMiBieXQ=")

(defn site
  "The site of a node: its name without the characters that a site may not have."
  [node]
  (str/replace (str/lower-case node) #"[^a-z0-9]" "-"))

(defn setup
  "The first operation of the history, which the checkers need."
  [{:keys [service sites voters]}]
  {:cluster cluster
   :sites (into (sorted-map) (map-indexed (fn [i node] [(inc i) (site node)]) (take voters sites)))
   :lease-ms 2000 :slack-ms 3000 :grace-ms services/grace-ms
   :services {(:name service) (services/expectations service)}})

(defn witnessed!
  "Logs what was seen of the service outside the cluster."
  [test nanos f value]
  (swap! (:log @(:world test)) conj {:nanos nanos :process :witness :type :info :f f :value (assoc value :service (:name (:service test)))}))

(defn truth!
  "Logs what the nemesis did, for the checkers."
  [world f value]
  (swap! (:log world) conj {:nanos (System/nanoTime) :process :nemesis :type :info :f f :value value}))

(defn member!
  "Logs a change of members. The nemesis asks for it, but the history has it as a client's operation."
  [world type value]
  (swap! (:log world) conj {:nanos (System/nanoTime) :process -1 :type type :f :member :value value}))

(defn- named-conf [dir ip port service]
  (str "options { directory \"" dir "\"; listen-on port " port " { " ip "; }; listen-on-v6 { none; }; pid-file \"" dir "/pid\";\n"
       "session-keyfile \"" dir "/session.key\"; managed-keys-directory \"" dir "\"; recursion no; dnssec-validation no; notify no; };\n"
       "controls { };\nkey \"" key-name "\" { algorithm hmac-sha256; secret \"" key-secret "\"; };\n"
       "zone \"" zone "\" { type primary; file \"" dir "/zone.db\"; update-policy { "
       "grant " key-name " name " service "." zone ". A; grant " key-name " name _quorate." service "." zone ". TXT;"
       " }; };\n"))

(defn- start-named! [dir ip port service]
  (.mkdirs (io/file dir))
  (spit (io/file dir "zone.db") (str "$ORIGIN " zone ".\n$TTL 300\n@ SOA ns1 hostmaster 1 3600 900 604800 300\n@ NS ns1\nns1 A " ip "\n"))
  (spit (io/file dir "conf") (named-conf dir ip port service))
  (-> (ProcessBuilder. ^java.util.List ["named" "-g" "-n" "1" "-c" (str dir "/conf")])
      (.redirectErrorStream true)
      (.redirectOutput (io/file dir "log"))
      (.start)))

(defn start!
  "Starts everything at an address that the nodes reach. `node-of` turns a node's address into its number."
  [{:keys [ip dir service node-of]}]
  (let [log (atom [])
        port 15353]
    {:ip ip
     :log log
     :origin (atom nil)
     :named (start-named! dir ip port (:name service))
     :nameserver (str ip ":" port)
     :witness (witness/start! {:port 0 :upstream [ip port] :cluster cluster :node-of node-of :log log})
     :servers (into {} (map (juxt identity regions/start!)) (services/addresses service))
     :controls (mapv regions/start! ["one" "two" "three"])}))

(defn stop! [{:keys [^Process named witness servers controls]}]
  (witness/stop! witness)
  (run! regions/stop! (concat (vals servers) controls))
  (.destroy named)
  (when-not (.waitFor named 5 TimeUnit/SECONDS)
    (.destroyForcibly named)))

(defn record "The present record of the service, as the witness knows it." [test]
  (get @(:records (:witness @(:world test))) (:name (:service test))))

(defn server "What answers the health checks of an address." [world address] (get (:servers world) address))

(defn health-url [world address] (str "http://" (:ip world) ":" (:port (server world address)) "/health"))

(defn gateway-of "The address at which nodes reach the control node." [test]
  (or (:control-address test) remote/gateway))
