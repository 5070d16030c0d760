(ns jepsen.quorate.services
  "The service of a workload: its file for the cluster, and its deadlines for the checkers.

  A service has a :name, and :regions in order of preference, each with its addresses. It may have :active-all?, more :tables and
  lines of :policy for its file, and :expectations for the checkers."
  (:require [clojure.string :as str]))

(def zone "example.test")

(def ^:private timing {:interval-ms 1000 :timeout-ms 600 :fall 3 :rise 2 :steady-ms 100 :ttl-ms 5000 :reconcile-ms 5000})

(def bound-ms
  "From an outage to the changed record: twice the time of detection, and 3 s."
  (let [{:keys [interval-ms timeout-ms fall]} timing]
    (+ (* 2 (+ (* (dec fall) interval-ms) timeout-ms)) 3000)))

(def grace-ms "How long after a fault no deadline runs: for an election and fresh reports." 5000)

(defn regions [service] (mapv first (:regions service)))

(defn addresses
  ([service] (vec (mapcat second (:regions service))))
  ([service region] (get (into {} (:regions service)) region)))

(defn region-with "The region that has exactly these addresses." [service values]
  (some (fn [[region own]] (when (= (set own) (set values)) region)) (:regions service)))

(defn- region-table [url-of [region own]]
  (let [servers? (next own)]
    (str "[[region]]\nname = '" region "'\nvalues = { A = ['" (str/join "', '" own) "'] }\n"
         (when servers? "min_up = 1\n")
         (str/join (for [address own]
                     (str "[[region.probe]]\nhttp = '" (url-of address) "'\njson = { '/status' = 'UP' }\n"
                          "interval = '" (:interval-ms timing) "ms'\ntimeout = '" (:timeout-ms timing) "ms'\n"
                          (when servers? (str "address = '" address "'\n"))))))))

(defn file
  "`url-of` gives the health check of an address."
  [{:keys [name tables policy active-all?] :as service} url-of]
  (let [{:keys [fall rise steady-ms ttl-ms reconcile-ms]} timing]
    (str "name = '" name "'\n[[record]]\nprovider = 'main'\nzone = '" zone "'\nname = '" name "'\ntype = 'A'\nttl = 60\n"
         (str/join (map #(region-table url-of %) (:regions service)))
         tables
         "[policy]\nfall = " fall "\nrise = " rise "\nsteady = '" steady-ms "ms'\nreconcile = '" reconcile-ms "ms'\n"
         "opinion_ttl = '" ttl-ms "ms'\n"
         (when active-all? "active = 'all'\n")
         policy)))

(defn expectations "What the checkers must know of a service." [service]
  (merge (select-keys timing [:steady-ms :ttl-ms :reconcile-ms])
         {:grade :A :values (into {} (:regions service)) :sets? (:active-all? service)
          :window-ms 20000 :least-dead-ms (- (* (dec (:fall timing)) (:interval-ms timing)) 500)
          :bound-ms bound-ms :delivery-ms bound-ms}
         (:expectations service)))
