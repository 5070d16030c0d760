(ns quorate.checkers.live
  "Invariant 15: no decision moves traffic from a live region to one that is down, unless a person named that region.

  The witness says where traffic was, not the decision before. The decision's own evidence says what was up and down: a region
  may die a moment before a decision, and no cluster can know that in time."
  (:require [quorate.checkers.quorum :as quorum]
            [quorate.history :as h]))

(defn- agreed?
  "Whether a majority of sites had this opinion of a region."
  [{:keys [electorate regions]} region opinion]
  (let [votes (first (filter #(= region (:region %)) regions))]
    (> (count (quorum/sites votes opinion)) (quot (count (set (vals electorate))) 2))))

(defn- moves
  "Each write that took a record from one region to another, as {:epoch :from :to :time}."
  [history service provider]
  (let [region #(h/region-with history service (get-in % [:value :values]))
        switches (h/switches history service)
        writes (filterv h/visible? (h/record-writes history service provider))]
    (for [at (range 1 (count writes))
          :let [before (writes (dec at))
                after (writes at)]
          :when (not= (region before) (region after))
          ;; At grade C the fence follows the values, so it is the next complete write that names their decision.
          :let [epoch (get-in (first (filter h/accepted? (subvec writes at))) [:value :epoch])
                candidates (when epoch
                             (filter #(= (region after) (:to (get switches %)))
                                     (range (inc (or (get-in before [:value :epoch]) 0)) (inc epoch))))]
          ;; Values without a fence may be those of an earlier decision for the same region, made while it was up.
          :when (and epoch (= epoch (last candidates)) (or (h/accepted? after) (= 1 (count candidates))))]
      {:epoch epoch :from (region before) :to (region after) :time (:time after)})))

(defn check [history]
  (let [evidence (into {} (map (juxt (juxt :service :epoch) identity)) (h/evidence history))
        judged (for [[service _] (h/services history)
                     [provider _] (h/records history service)
                     move (moves history service provider)
                     :let [known (get evidence [service (:epoch move)])]
                     :when (and known (not= :manual (:cause known)))]
                 (assoc move :record (h/record-name service provider) :known known))]
    (assoc (h/verdict 15 (for [{:keys [record epoch from to time known]} judged
                               :when (and (agreed? known from :up) (agreed? known to :down))]
                           (str record ": at " (h/ms time) " ms epoch " epoch " (" (name (:cause known)) ") moved traffic from "
                                from ", which was up, to " to ", which was down")))
           :moves (count judged))))
