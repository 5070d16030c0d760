(ns quorate.witness
  "The witness: a TCP proxy in front of a DNS server outside the cluster. It records every UPDATE with its time, its sender, its
  values and the server's answer, and misbehaves when the nemesis says so.

  Needs clojure.core and the JDK only."
  (:require [quorate.wire :as wire])
  (:import (java.io DataInputStream DataOutputStream)
           (java.net InetSocketAddress ServerSocket Socket)))

(defn- read-frame [^DataInputStream in]
  (let [message (byte-array (.readUnsignedShort in))]
    (.readFully in message)
    message))

(defn- write-frame [^DataOutputStream out ^bytes message]
  (.writeShort out (alength message))
  (.write out message)
  (.flush out))

(defn- forward [[host port] message]
  (with-open [server (doto (Socket.) (.connect (InetSocketAddress. ^String host (int port)) 5000) (.setSoTimeout 10000))]
    (write-frame (DataOutputStream. (.getOutputStream server)) message)
    (read-frame (DataInputStream. (.getInputStream server)))))

(defn- servfail [message]
  (let [answer (byte-array (take 12 message))]
    (aset-byte answer 2 (unchecked-byte (bit-or 0x80 (aget answer 2))))
    (aset-byte answer 3 (unchecked-byte 2))
    (doseq [at (range 4 12)] (aset-byte answer at 0))
    answer))

(defn- note! [{:keys [log cluster records]} message from arrived outcome code]
  (doseq [{:keys [service epoch values]} (wire/changes cluster (vec message))]
    (swap! log conj {:nanos (System/nanoTime) :process :witness :type :info :f :write
                     :value {:service service :from from :epoch epoch :values values :outcome outcome
                             :rcode code :arrived-nanos arrived}})
    (when (= :accepted outcome) (swap! records assoc service {:values values :epoch epoch :nanos (System/nanoTime)}))))

(defn- update! [{:keys [turn fault upstream] :as witness} message from]
  (let [arrived (System/nanoTime)
        {:keys [kind ms]} @fault]
    (case kind
      (:busy :error) (do (note! witness message from arrived :undelivered nil)
                         (when (= :error kind) (servfail message)))
      (do
        (when (= :delay kind) (Thread/sleep (long ms)))
        ;; One at a time, so that the log has the order of the server.
        (locking turn
          (let [answer (try (forward upstream message) (catch java.io.IOException _ nil))
                code (when answer (wire/rcode (vec answer)))]
            (note! witness message from arrived (cond (nil? code) :undelivered (zero? code) :accepted :else :refused) code)
            ;; :fall-silent carries out one UPDATE, and fails from then on.
            (swap! fault #(if (= :fall-silent (:kind %)) {:kind :error} %))
            (when-not (#{:drop-answer :fall-silent} kind) answer)))))))

(defn- serve [{:keys [fault upstream node-of] :as witness} ^Socket client]
  (with-open [client client]
    (try
      (let [in (DataInputStream. (.getInputStream client))
            out (DataOutputStream. (.getOutputStream client))
            from (node-of (.getHostAddress (.getInetAddress client)))]
        (loop []
          (let [message (read-frame in)
                answer (cond
                         ;; Carried out even if the client goes away.
                         (wire/update? (vec message)) @(future (update! witness message from))
                         (= :busy (:kind @fault)) nil
                         (= :error (:kind @fault)) (servfail message)
                         :else (forward upstream message))]
            (when answer
              (write-frame out answer)
              (recur)))))
      (catch java.io.IOException _ nil))))

(defn start!
  "Starts on a port (0: a free one). `node-of` turns an address into a node's number. Returns the witness with three atoms: `:log`,
  all that it recorded; `:records`, each service's present record; `:fault`, the present fault."
  [{:keys [port upstream cluster node-of log]}]
  (let [listener (ServerSocket. (int port))
        witness {:listener listener :port (.getLocalPort listener) :upstream upstream :cluster cluster :node-of node-of
                 :log (or log (atom [])) :records (atom {}) :fault (atom {:kind :none}) :turn (Object.)}]
    (doto (Thread. ^Runnable (fn []
                               (try
                                 (loop []
                                   (let [client (.accept listener)]
                                     (future (serve witness client)))
                                   (recur))
                                 (catch java.net.SocketException _ nil)))
                   "witness")
      (.setDaemon true)
      (.start))
    witness))

(defn set-fault! [witness fault] (reset! (:fault witness) fault))

(defn stop! [{:keys [^ServerSocket listener]}] (.close listener))
