(ns jepsen.quorate.reports
  "Acknowledged reports are never lost. At the end each node's log names the reports that the leader accepted, and its recording
  (`quoratectl history export`) has those in the cluster's log."
  (:require [clojure.java.io :as io]
            [clojure.string :as str]
            [jepsen.control :as c]
            [jepsen.quorate.ctl :as ctl]
            [jepsen.quorate.fleet :as fleet]
            [jepsen.quorate.machine :as machine]
            [jepsen.quorate.node :as node]
            [quorate.recording :as recording])
  (:import (java.nio.file Files)))

(defn acknowledged
  "The [node number] of every report that the leader accepted, by a node's log."
  [node log]
  (for [line (str/split-lines log)
        :let [[_ number] (re-find #"the leader took the report seq=(\d+)" line)]
        :when number]
    [node (Long/parseLong number)]))

(defn recorded
  "A node's recording, for an :ok of :reports."
  [test node number]
  (let [file (java.io.File/createTempFile "quorate" ".qh")
        path (.getCanonicalPath file)]
    (.delete file)
    (try
      (let [{:keys [exit]} (ctl/call test [node] "--timeout" "60s" "history" "export" "--out" path)]
        (when (zero? exit)
          (assoc (recording/reports (Files/readAllBytes (.toPath (io/file path)))) :node number)))
      (finally (.delete (io/file path))))))

(defn read-log
  "Completes an :acknowledged. jepsen.quorate.checker makes an :add of each report."
  [test site op]
  (let [log (machine/on test site (fn [_ _] (c/exec :cat (machine/log-file site node/daemon))))]
    (assoc op :type :ok :value (vec (acknowledged (fleet/number test site) log)))))

(defn read-recording [test site op]
  (if-let [reports (recorded test site (fleet/number test site))]
    (assoc op :type :ok :value reports)
    (assoc op :type :fail :error "the recording could not be exported")))
