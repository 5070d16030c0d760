(ns jepsen.quorate.workload.register
  "Manual switches with an expected epoch as compare-and-set, and linearizable reads of the active region. At the end, the nodes'
  recordings must have every acknowledged report."
  (:require [jepsen.generator :as gen]
            [jepsen.quorate.client :as client]
            [jepsen.quorate.ctl :as ctl]
            [jepsen.quorate.reports :as reports]
            [jepsen.random :as rand]))

(defn- read! [newest test node {:keys [value] :as op}]
  (ctl/complete op (client/call test node "verdict" "get" "reg")
                (fn [{{:keys [epoch active_region]} :verdict}]
                  (swap! newest max epoch)
                  (assoc value :epoch epoch :region active_region))))

(defn- switch! [newest test node {{:keys [to expected] :as value} :value :as op}]
  (ctl/complete op (client/call test node "switch" "start" "reg" "--to" to "--expected-epoch" (str expected) "--override" "candidate-up")
                (fn [{:keys [epoch]}]
                  (swap! newest max epoch)
                  (assoc value :epoch epoch))))

(defn workload []
  (let [newest (atom 1)
        read (client/asking :read)
        switch (fn []
                 (let [epoch (max 1 (- @newest (if (zero? (rand/long 10)) 1 0)))]
                   {:f :switch :value {:service "reg" :expected epoch :to (rand/nth ["north" "south"])}}))]
    {:service {:name "reg" :regions [["north" ["192.0.2.30"]] ["south" ["192.0.2.40"]]] :expectations {:register [1 "north"]}}
     :generator (gen/stagger 1/4 (gen/mix [read read switch switch (client/asking :switches) (client/asking :hash)]))
     :final-generator (gen/each-thread [{:f :acknowledged :value {}} {:f :reports :value {}}])
     :operations {:read (partial read! newest) :switch (partial switch! newest)
                  :acknowledged reports/read-log :reports reports/read-recording}
     :control {:rule "stale-reads" :checker :linear :words "no order explains" :nemeses [:partition :partition :partition :partition]}}))
