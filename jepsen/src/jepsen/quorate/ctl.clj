(ns jepsen.quorate.ctl
  "`quoratectl --output json` from the control node, and its exit codes as Jepsen's outcomes."
  (:require [clojure.data.json :as json]
            [clojure.java.io :as io]
            [clojure.java.shell :refer [sh]]
            [clojure.string :as str]
            [jepsen.quorate.fleet :as fleet]
            [jepsen.quorate.net :as net]
            [jepsen.quorate.remote :as remote]
            [jepsen.quorate.wait :as wait]
            [jepsen.random :as rand]))

(def port 7700)

(defn endpoint [test node] (str (net/address test node) ":" port))

(defn call
  "Runs a command against these nodes. {:exit :json :err}."
  [test nodes & words]
  (let [pki (:pki test)
        {:keys [exit out err]}
        (apply sh (concat [(str (:binaries test) "/quoratectl") "--config" "/dev/null" "--output" "json"
                           "--node" (str/join "," (map #(endpoint test %) nodes))
                           "--ca" (str pki "/ca.crt") "--cert" (str pki "/admin-jepsen.crt") "--key" (str pki "/admin-jepsen.key")]
                          words))]
    {:exit exit :err err :json (when-not (str/blank? out) (json/read-str out :key-fn keyword))}))

(defn call-any "Runs a command against the present members." [test & words]
  (apply call test (fleet/nodes test) words))

(defn insist!
  "Repeats a command until it succeeds, and returns its JSON."
  [test & words]
  (let [answer (atom nil)]
    (when-not (wait/until 90 #(zero? (:exit (reset! answer (apply call-any test words)))))
      (throw (IllegalStateException. (str (str/join " " words) ": " @answer))))
    (:json @answer)))

(defn verdict "The verdict on the service; nil without an answer." [test]
  (get-in (call-any test "--timeout" "2s" "verdict" "get" (:name (:service test))) [:json :verdict]))

(defn pki! [test verb & options]
  (locking (:fleet test)
    (apply remote/sh! (str (:binaries test) "/quoratectl") "pki" verb (:pki test) options)))

(defn holder-environment!
  "How a region's holder of leases reaches the nodes. The first call issues its certificate."
  [test region]
  (let [files (str (:pki test) "/watchdog-" region)]
    (when-not (.exists (io/file (str files ".crt")))
      (pki! test "issue" "--person" region "--role" "watchdog"))
    {:QUORATE_NODES (str/join "," (map #(endpoint test %) (fleet/nodes test)))
     :QUORATE_CA (str (:pki test) "/ca.crt") :QUORATE_CERT (str files ".crt") :QUORATE_KEY (str files ".key")}))

(defn outcome
  "Jepsen's outcome for an exit code. After 2, 3, 4, 5, 7 and 8 nothing was changed, as documented. After others, such as a timeout, the
  effect is unknown."
  [exit]
  (case (int exit) 0 :ok (2 3 4 5 7 8) :fail :info))

(defn complete
  "Completes an operation with an answer; `value` makes the value of an :ok from the JSON."
  [op {:keys [exit json err]} value]
  (case (outcome exit)
    :ok (assoc op :type :ok :value (value json))
    :fail (assoc op :type :fail :error (str/trim err))
    :info (assoc op :type :info :error (str/trim err))))

(defn leader
  "The leader, confirmed by a linearizable read; nil if there is none. A removed or isolated node knows none, so each is asked in turn."
  [test nodes]
  (let [named-by #(fleet/node-of test (get-in (call test [%] "--timeout" "2s" "member" "list") [:json :leader]))
        confirmed #(when (and % (zero? (:exit (call test [%] "--timeout" "2s" "verdict" "list")))) %)]
    (some (comp confirmed named-by) nodes)))

(defn leader-first "The voters in random order, after the leader." [test]
  (let [voters (fleet/voters test)]
    (distinct (remove nil? (cons (leader test voters) (rand/shuffle voters))))))
