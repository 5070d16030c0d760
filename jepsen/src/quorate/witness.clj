(ns quorate.witness
  "The witness: a TCP proxy in front of a DNS server outside the cluster. It records every write with its time, its sender, its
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

(defn- note! [{:keys [log records]} {:keys [changes from arrived late?]} outcome code]
  (doseq [{:keys [service epoch values]} changes]
    (swap! log conj {:nanos (System/nanoTime) :process :witness :type :info :f :write
                     :value {:service service :from from :epoch epoch :values values :outcome outcome
                             :rcode code :arrived-nanos arrived :late? late?}})
    (when (= :accepted outcome) (swap! records assoc service {:values values :epoch epoch :nanos (System/nanoTime)}))))

(defn- deliver! [{:keys [upstream] :as witness} request]
  (let [answer (try (forward upstream (:message request)) (catch java.io.IOException _ nil))
        code (when answer (wire/rcode (vec answer)))]
    (note! witness request (cond (nil? code) :undelivered (zero? code) :accepted :else :refused) code)
    answer))

(defn- deliver-overtaken! [{:keys [held records] :as witness}]
  (doseq [{[{:keys [service epoch]}] :changes :as request} @held
          :when (> (or (get-in @records [service :epoch]) 0) (or epoch 0))]
    (swap! held disj request)
    (deliver! witness request)))

(defn- write! [{:keys [turn fault hold? held] :as witness} request]
  (let [{:keys [kind ms]} @fault]
    (cond
      (#{:busy :error} kind) (do (note! witness request :undelivered nil)
                                 (when (= :error kind) (servfail (:message request))))
      (compare-and-set! hold? true false) (do (swap! held conj (assoc request :late? true)) nil)
      :else (do
              (when (= :delay kind) (Thread/sleep (long ms)))
              ;; One at a time, so that the log has the order of the server.
              (locking turn
                (let [answer (deliver! witness request)]
                  (deliver-overtaken! witness)
                  ;; :fall-silent carries out one UPDATE, and fails from then on.
                  (swap! fault #(if (= :fall-silent (:kind %)) {:kind :error} %))
                  (when-not (#{:drop-answer :fall-silent} kind) answer)))))))

(defn- ask!
  "Passes on a query or a check. A check that the server accepts was a write after all."
  [{:keys [fault upstream] :as witness} {:keys [message] :as request}]
  (case (:kind @fault)
    :busy nil
    :error (servfail message)
    (let [answer (forward upstream message)]
      (when (zero? (wire/rcode (vec answer))) (note! witness request :accepted 0))
      answer)))

(defn- serve [{:keys [cluster node-of] :as witness} ^Socket client]
  (with-open [client client]
    (try
      (let [in (DataInputStream. (.getInputStream client))
            out (DataOutputStream. (.getOutputStream client))
            from (node-of (.getHostAddress (.getInetAddress client)))]
        (loop []
          (let [message (read-frame in)
                request {:message message :changes (wire/changes cluster (vec message)) :from from :arrived (System/nanoTime)}
                answer (if (and (wire/update? (vec message)) (not (wire/check? message)))
                         (write! witness request)
                         (ask! witness request))]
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
                 :log (or log (atom [])) :records (atom {}) :fault (atom {:kind :none}) :turn (Object.)
                 :hold? (atom false) :held (atom #{})}]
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

(defn hold-next-write! "Its sender gets no answer, and the server gets it after a write of a later epoch." [witness]
  (reset! (:hold? witness) true))

(defn stop! [{:keys [^ServerSocket listener]}] (.close listener))
