(ns jepsen.quorate.client
  "A client of one node, over `quoratectl`. A timed-out operation is :info and never :fail."
  (:require [jepsen.client :as client]
            [jepsen.generator :as gen]
            [jepsen.quorate.ctl :as ctl]
            [jepsen.quorate.fleet :as fleet]
            [jepsen.quorate.lease :as lease]
            [jepsen.quorate.services :as services]
            [jepsen.quorate.world :as world]
            [jepsen.random :as rand]
            [jepsen.util :as util]))

(defn- about-service [test f more] {:f f :value (assoc more :service (:name (:service test)))})

(defn asking "An endless generator of one question about the service." [f]
  (fn [test _context] (about-service test f {})))

(defn surely "Asks until there is an answer, for a minute at most." [f]
  (gen/time-limit 60 (gen/on-threads #{0} (gen/until-ok (gen/delay 1 (asking f))))))

(defn recent-evidence
  "Reads the evidence of the record's epoch, or of one of the two before it: those may never have been written."
  [test _context]
  (about-service test :evidence {:epoch (max 1 (- (:epoch (world/record test)) (rand/long 3)))}))

(defn any-lease [test _context]
  (about-service test :lease {:region (rand/nth (services/regions (:service test)))}))

(defn call [test node & words] (apply ctl/call test [node] "--timeout" "3s" words))

(defn- one-switch [of]
  {:epoch (:epoch of) :from (:from of) :to (:to of) :cause (keyword (:cause of)) :status (keyword (:status of))
   :active (:active_regions of) :dropped (:dropped_addresses of)
   :authorised-ms (:authorised_log_ms of) :observed-ms (:observed_log_ms of) :term (:term of) :log-index (:index of)})

(defn- evidence [service {:keys [switch evidence]}]
  {:service service :epoch (:epoch switch) :cause (keyword (:cause switch)) :term (:term switch)
   :from (:from switch) :to (:to switch) :lost-ms (get-in evidence [:lost_writes :bound_ms])
   :electorate (into {} (for [[node site] (:electorate evidence)] [(Long/parseLong (name node)) site]))
   :regions (vec (for [{:keys [region votes]} (:regions evidence)]
                   {:region region
                    :votes (vec (for [{:keys [node site opinion runs]} votes]
                                  {:node node :site site :opinion (keyword opinion)
                                   :runs (mapv #(select-keys % [:probe :term]) runs)}))}))})

(defn- perform [test node {:keys [f value] :as op}]
  (let [{:keys [service epoch]} value
        ask (partial call test node)]
    (case f
      :switches (ctl/complete op (ask "switch" "list" service "--limit" "60")
                              (fn [json] (assoc value :switches (mapv one-switch (:switches json)))))
      :evidence (ctl/complete op (ask "switch" "show" service (str epoch)) #(evidence service %))
      :lease (lease/ask test node op)
      :hash (ctl/complete op (ask "member" "list")
                          (fn [json] {:node (:answered_by json) :applied (:applied_index json) :hash (:state_hash json)}))
      :members (ctl/complete op (ctl/call-any test "--timeout" "3s" "member" "list")
                             (fn [json] {:voters (mapv :id (filter #(= "voter" (:role %)) (:members json)))}))
      :status (do (world/witnessed! test (System/nanoTime) :final-record (select-keys (world/record test) [:values :epoch]))
                  (ctl/complete op (ask "verdict" "get" service)
                                (fn [{:keys [verdict]}]
                                  (assoc value :phase (keyword (:phase verdict)) :region (:active_region verdict)
                                         :epoch (:epoch verdict) :stalled (:stalled verdict))))))))

(defrecord Client [node]
  client/Client
  (open! [this _test node] (assoc this :node node))
  (setup! [_ test]
    (reset! (:origin @(:world test)) util/*relative-time-origin*))
  (invoke! [_ test op]
    (let [member (if (fleet/number test node) node (rand/nth (fleet/nodes test)))]
      ((get-in test [:parts :operations (:f op)] perform) test member op)))
  (teardown! [_ _test])
  (close! [_ _test])

  client/Reusable
  (reusable? [_ _test] true))

(defn client [] (->Client nil))
