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

(defn- left-region
  "The region that a decision takes a record from: that of the last complete write of an earlier epoch. nil if it stays.

  The decision need not be written itself: a later one may replace it first, and that is luck."
  [history switches writes {:keys [service epoch to]}]
  (let [region #(h/region-with history service (get-in % [:value :values]))
        complete? #(and (h/accepted? %) (not (h/ahead-of-fence? history switches %)))
        earlier (take-while #(< (or (get-in % [:value :epoch]) 0) epoch) writes)
        [unfenced [complete]] (split-with (complement complete?) (reverse earlier))]
    ;; At grade C the values come before their fence, so the record may have been there already.
    (when (and complete (not-any? #(= to (region %)) (cons complete unfenced)))
      (region complete))))

(defn- moves
  "The evidence of each decision that moves a record, with the :record and the region that it has :left."
  [history]
  (for [service (keys (h/services history))
        :let [switches (h/switches history service)]
        [provider _] (h/records history service)
        :let [writes (filterv h/visible? (h/record-writes history service provider))]
        {:keys [cause from to] :as evidence} (h/evidence history)
        :when (and (= service (:service evidence)) (not= :manual cause) (not= from to))
        :let [left (left-region history switches writes evidence)]
        :when left]
    (assoc evidence :record (h/record-name service provider) :left left)))

(defn check [history]
  (let [moves (moves history)]
    (assoc (h/verdict 15 (for [{:keys [record epoch cause left to] :as evidence} moves
                               :when (and (agreed? evidence left :up) (agreed? evidence to :down))]
                           (str record ": epoch " epoch " (" (name cause) ") moves traffic from " left ", which was up, to " to
                                ", which was down")))
           :moves (count moves))))
