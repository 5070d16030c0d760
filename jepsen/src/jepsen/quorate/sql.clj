(ns jepsen.quorate.sql
  "An application's client of PostgreSQL. It keeps one connection to each region, from an address that the fence does not exempt."
  (:require [jepsen.quorate.net :as net])
  (:import (java.sql Connection DriverManager SQLException)))

(defn- connect ^Connection [test region]
  (DriverManager/getConnection (str "jdbc:postgresql://" (net/address test region)
                                    "/postgres?user=app&sslmode=disable&connectTimeout=1&socketTimeout=3")))

(defn- column [^Connection connection ^String query]
  (with-open [statement (.createStatement connection)]
    (mapv (comp val first) (resultset-seq (.executeQuery statement query)))))

(def ^:private read-only "25006")

(defn append!
  "Completes an :append with the server's :timeline, which rises with each promotion. `connections` is an atom with a map."
  [connections test _node {{:keys [region number]} :value :as op}]
  (try
    (when-not (get @connections region)
      (swap! connections assoc region (connect test region)))
    (let [[file] (column (get @connections region)
                         (str "INSERT INTO numbers VALUES (" number ") RETURNING pg_walfile_name(pg_current_wal_lsn())"))]
      (-> (assoc op :type :ok) (assoc-in [:value :timeline] (Long/parseLong (subs file 0 8) 16))))
    (catch SQLException error
      (let [^Connection connection (get @connections region)
            state (.getSQLState error)]
        (if (or (nil? connection) (= read-only state))
          (assoc op :type :fail :error state)
          (do (swap! connections dissoc region)
              (.close connection)
              (assoc op :type :info :error state)))))))

(defn numbers [test region]
  (with-open [connection (connect test region)]
    (column connection "SELECT number FROM numbers")))
