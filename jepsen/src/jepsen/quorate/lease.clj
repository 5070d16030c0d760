(ns jepsen.quorate.lease
  "Asks a node's HTTP port for a region's lease, as a worker does."
  (:require [clojure.data.json :as json]
            [jepsen.quorate.net :as net])
  (:import (java.net HttpURLConnection Proxy URI)))

(defn endpoint [test node] (str (net/address test node) ":7701"))

(defn- request ^HttpURLConnection [url]
  (doto (.openConnection (.toURL (URI. url)) Proxy/NO_PROXY) (.setConnectTimeout 2000) (.setReadTimeout 3000)))

(defn- get-json [url]
  (let [connection (request url)
        body (if (= 200 (.getResponseCode connection)) (.getInputStream connection) (.getErrorStream connection))]
    (json/read-str (if body (slurp body) "{}") :key-fn keyword)))

(defn date-ms "The time of day in a node's answer; 0 without one." [test node]
  (.getDate (request (str "http://" (endpoint test node) "/"))))

(defn ask
  "Completes a :lease. A certain refusal is :ok, too, and has no :expires-ms. A worker without an answer holds nothing: that is :fail."
  [test node {{:keys [service region]} :value :as op}]
  (try
    (let [answer (get-json (str "http://" (endpoint test node) "/v1/services/" service "/regions/" region "/lease"))]
      (if (or (:expires_in_ms answer) (:is_known answer))
        (-> (assoc op :type :ok) (assoc-in [:value :expires-ms] (:expires_in_ms answer)))
        (assoc op :type :fail :error (:why answer))))
    (catch java.io.IOException error
      (assoc op :type :fail :error (.getMessage error)))))
