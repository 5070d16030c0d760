(ns quorate.checkers.placement
  "Invariants 23 and 24: the record of a service with :sets? has exactly the servers that live and are not drained.

  That holds while one region is whole, which the nemesis sees to. Only nemesis and witness are asked, and never the cluster."
  (:require [quorate.history :as h]))

(defn- unwanted
  "When a server was dead or drained, merged."
  [history service address]
  (let [events (filter #(= [service address] ((juxt :service :address) (:value %))) (h/infos history :nemesis :server))]
    (h/merged (mapcat #(h/spans % (comp :on :value) (h/end history)) (vals (group-by (comp :state :value) events))))))

(defn- mistakes [history service {:keys [bound-ms return-ms window-ms]} address]
  (let [end (h/end history)
        excused (h/excused history service)
        out (unwanted history service address)
        present (h/spans (h/accepted history service) #(some #{address} (get-in % [:value :values])) end)
        too-long (fn [spans allowed-ms what]
                   (for [[from to] spans
                         :let [took (h/ms (h/unexcused excused from to))]
                         :when (> took allowed-ms)]
                     (str service ": from " (h/ms from) " ms " address " was " what " for " took " ms without a fault; the bound is "
                          allowed-ms " ms")))]
    (concat (too-long (h/common out present) bound-ms "dead or drained, but in the record")
            (too-long (h/gaps (concat out present) 0 end) return-ms "healthy, but not in the record")
            (for [[_ left] present
                  :when (and (< left end) (not (h/meets? out (- left (h/ms->ns window-ms)) left 0)))]
              (str service ": " address " left the record at " (h/ms left) " ms, but was neither dead nor drained")))))

(defn check [history]
  (h/verdict 24 (for [[service expected] (h/services history)
                      :when (:sets? expected)
                      address (mapcat val (:values expected))
                      why (mistakes history service expected address)]
                  why)))
