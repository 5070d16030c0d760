(ns jepsen.quorate.workload.failover
  "The nemesis makes regions die, hang, flap or become half-reachable. The clients read the switches and their
  evidence, and ask for the lease of each region."
  (:require [jepsen.generator :as gen]
            [jepsen.quorate.world :as world]
            [jepsen.random :as rand]))

(defn- look-op [_test _context] {:type :invoke :f :switches :value {:service "app"}})
(defn- hash-op [_test _context] {:type :invoke :f :hash :value {}})

(defn- evidence-op
  "Reads the evidence of the record's epoch, or of one of the two before it: those may never have been written."
  [test _context]
  (let [newest (or (:epoch (world/record @(:world test) "app")) 1)]
    {:type :invoke :f :evidence :value {:service "app" :epoch (max 1 (- newest (rand/long 3)))}}))

(defn- lease-op [_test _context]
  {:type :invoke :f :lease :value {:service "app" :region (first (rand/nth (get world/services "app")))}})

(defn workload [_opts]
  {:generator (gen/stagger 1/4 (gen/mix [look-op evidence-op hash-op lease-op lease-op lease-op]))
   :final-generator (gen/each-thread [{:type :invoke :f :switches :value {:service "app"}}
                                      {:type :invoke :f :status :value {:service "app"}}])})
