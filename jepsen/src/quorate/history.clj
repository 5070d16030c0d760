(ns quorate.history
  "Questions to a history, before the checkers judge it.

  A history is a vector of operations in Jepsen's shape, {:index :time :process :type :f :value}; :time is in nanoseconds of
  one monotonic clock. Three kinds of process write it: clients (numbers); the :nemesis, which knows the truth about nodes, network
  and regions; and the :witness, the provider, which records every request. Checkers believe the nemesis and the witness, and
  compare the cluster's own statements with them.

  Needs clojure.core only.")

(defn setup
  "What was set up: the value of the first :setup operation."
  [history]
  (some #(when (= :setup (:f %)) (:value %)) history))

(defn service-of [history op] (get-in (setup history) [:services (get-in op [:value :service])]))

(defn services [history] (:services (setup history)))

(defn records
  "By provider: the grade of the service's record there. A service with one record need not name its provider, which is then nil."
  [history service]
  (let [{:keys [records grade]} (get (services history) service)]
    (or records {nil grade})))

(defn record-name [service provider] (if provider (str service " at " provider) service))

(defn region-with
  "The region that has exactly these values."
  [history service values]
  (some (fn [[region own]] (when (= (set own) (set values)) region)) (get-in (services history) [service :values])))

(defn values-of
  "The values that a switch gives the record: those of its active regions, without the addresses that it drops."
  [history service {:keys [to active dropped]}]
  (set (remove (set dropped) (mapcat #(get-in (services history) [service :values %]) (cons to active)))))

(defn ms->ns [ms] (* 1000000 (or ms 0)))

(defn ms "Nanoseconds in milliseconds, whole ones." [ns] (quot ns 1000000))

(defn end "The time of the last operation." [history] (reduce max 0 (map :time history)))

(defn oks [history f] (filter #(and (= :ok (:type %)) (= f (:f %))) history))

(defn infos [history process f] (filter #(and (= process (:process %)) (= f (:f %))) history))

(defn of-service [history process f service] (filter #(= service (get-in % [:value :service])) (infos history process f)))

(defn evidence "The evidence that was read, each switch's once." [history] (distinct (map :value (oks history :evidence))))

(defn final
  "The last :ok of f for this service."
  [history f service]
  (last (filter #(= service (get-in % [:value :service])) (oks history f))))

(defn lists
  "The operations that read a list of a service's switches. The cluster lists only the newest few dozen."
  [history service]
  (filter #(= service (get-in % [:value :service])) (oks history :switches)))

(defn switches
  "The switches of a service by epoch, each as it was read last."
  [history service]
  (into (sorted-map) (comp (mapcat #(get-in % [:value :switches])) (map (juxt :epoch identity))) (lists history service)))

(defn listed?
  "Whether some list spans this epoch, so that it must contain it."
  [history service epoch]
  (boolean (some (fn [list]
                   (let [epochs (map :epoch (get-in list [:value :switches]))]
                     (and (seq epochs) (<= (apply min epochs) epoch (apply max epochs)))))
                 (lists history service))))

(defn pairs
  "Each client operation once: the invocation, with its completion or nil as :completed."
  [history]
  (loop [ops (seq history), open {}, done []]
    (if-let [op (first ops)]
      (cond
        (not (integer? (:process op))) (recur (next ops) open done)
        (= :invoke (:type op)) (recur (next ops) (assoc open (:process op) op) done)
        :else (let [begun (get open (:process op))]
                (recur (next ops)
                       (dissoc open (:process op))
                       (if begun (conj done (assoc begun :completed op)) done))))
      (sort-by :index (concat done (map #(assoc % :completed nil) (vals open)))))))

(defn appends
  "By service: the writes that a database acknowledged, in order. Each was committed between :from and :to."
  [history]
  (group-by :service (for [{:keys [f time completed]} (pairs history)
                           :when (and (= :append f) (= :ok (:type completed)))]
                       (assoc (:value completed) :from time :to (:time completed)))))

;; --- Witness -----------------------------------------------------------------------------------------------------------

(defn writes
  "Every request to change a service's record, in the order in which it reached the witness."
  [history]
  (infos history :witness :write))

(defn accepted? [write] (= :accepted (get-in write [:value :outcome])))

(defn visible?
  "Whether nameservers answered the values afterwards. At grade C the fence is published after the values; until then the write is
  :partial."
  [write]
  (contains? #{:accepted :partial} (get-in write [:value :outcome])))

(defn accepted
  "The writes of a service that the witness accepted."
  [history service]
  (filter #(and (accepted? %) (= service (get-in % [:value :service]))) (writes history)))

(defn record-writes
  "The writes of one record."
  [history service provider]
  (filter #(and (= service (get-in % [:value :service])) (= provider (get-in % [:value :provider]))) (writes history)))

(defn ahead-of-fence?
  "Whether a write has the values of a later switch than its fence. At grade C that happens when the publication of a fence fails:
  the next publication, which is that of the next values, takes it along."
  [history switches {{:keys [service provider epoch values]} :value}]
  (let [region (region-with history service values)]
    (boolean (and (= :C (get (records history service) provider))
                  epoch
                  (not= region (:to (get switches epoch)))
                  (some #(= region (:to (val %))) (subseq switches > epoch))))))

(defn first-accepted
  "By epoch: when its first write was accepted."
  [history service]
  (reduce (fn [times write]
            (let [epoch (get-in write [:value :epoch])]
              (if (contains? times epoch) times (assoc times epoch (:time write)))))
          {} (accepted history service)))

;; --- When a switch was decided ---------------------------------------------------------------------------------------------

(defn first-seen
  "By epoch: when a list or a write first showed it. It was decided before."
  [history service]
  (let [listed (for [{:keys [time value]} (lists history service), {:keys [epoch]} (:switches value)] [epoch time])
        written (for [{:keys [time value]} (writes history) :when (and (= service (:service value)) (:epoch value))]
                  [(:epoch value) (or (:arrived value) time)])]
    (reduce (fn [times [epoch time]] (update times epoch (fnil min time) time)) (sorted-map) (concat listed written))))

(defn last-unseen
  "A function from an epoch to when somebody last asked for a list that did not have it yet, or 0. It was decided after."
  [history service]
  (let [asked (vec (for [{:keys [f time completed]} (pairs history)
                         :when (and (= :switches f) (= :ok (:type completed)) (= service (get-in completed [:value :service])))]
                     [time (reduce max 0 (map :epoch (get-in completed [:value :switches])))]))]
    (memoize (fn [epoch] (reduce max 0 (for [[time newest] asked :when (< newest epoch)] time))))))

;; --- Spans of ground truth -----------------------------------------------------------------------------------------------

(defn truths
  "What the nemesis wrote, and the last operation. Spans are the same in it as in the whole history, and much faster to find."
  [history]
  (conj (filterv #(= :nemesis (:process %)) history) {:time (end history)}))

(defn spans
  "Folds events into spans [from to] during which `on?` held; one that is open ends at `until`."
  [events on? until]
  (loop [events (seq events), since nil, found []]
    (if-let [event (first events)]
      (cond
        (and (on? event) (nil? since)) (recur (next events) (:time event) found)
        (and (not (on? event)) since) (recur (next events) nil (conj found [since (:time event)]))
        :else (recur (next events) since found))
      (if since (conj found [since until]) found))))

(defn region-spans
  "When a region was dead for one node, as the nemesis made it."
  [history service region node]
  (spans (filter #(and (= service (get-in % [:value :service])) (= region (get-in % [:value :region])))
                 (infos history :nemesis :region))
         #(boolean (some #{node} (get-in % [:value :dead-for])))
         (end history)))

(defn node-spans
  "When a node was in one of these states: :dead, :paused, :blind, :isolated."
  [history node states]
  (let [of-node (filter #(= node (get-in % [:value :node])) (infos history :nemesis :node))]
    (mapcat (fn [state]
              (spans (filter #(= state (get-in % [:value :state])) of-node)
                     #(boolean (get-in % [:value :on]))
                     (end history)))
            states)))

(defn fault-spans
  "When a fault was under way, as [from to]. `counts?` gets the fault's value and says whether to take it."
  [history counts?]
  (let [faults (filter (comp counts? :value) (infos history :nemesis :fault))]
    (mapcat (fn [[_ events]] (spans events #(= :start (get-in % [:value :phase])) (end history)))
            (group-by #(get-in % [:value :id]) faults))))

(defn merged
  "Spans without overlap, in order."
  [spans]
  (reduce (fn [done [from to]]
            (let [[last-from last-to] (peek done)]
              (if (and last-to (<= from last-to))
                (conj (pop done) [last-from (max last-to to)])
                (conj done [from to]))))
          [] (sort spans)))

(defn prolonged "The spans, each longer by so many milliseconds." [spans by-ms]
  (map (fn [[from to]] [from (+ to (ms->ns by-ms))]) spans))

(defn provider-fault? [{:keys [kind]}] (.startsWith (name kind) "provider-"))

(defn hindered
  "When a record could not be written, merged: during a fault of the cluster or of its own provider, and for :retry-ms after the
  latter, because the leader pauses between attempts. A fault that names a :provider concerns only that one."
  [history service provider]
  (let [own? #(contains? (hash-set nil provider) (:provider %))]
    (merged (concat (fault-spans history own?)
                    (prolonged (fault-spans history #(and (own? %) (provider-fault? %)))
                               (get-in (services history) [service :retry-ms]))))))

(defn overlap "How much of [from to] these merged spans cover." [merged from to]
  (reduce + 0 (map (fn [[a b]] (max 0 (- (min b to) (max a from)))) merged)))

(defn excused "When no deadline runs for a service, merged: while it is hindered, and for :grace-ms after that." [history service]
  (merged (prolonged (mapcat #(hindered history service %) (keys (records history service))) (:grace-ms (setup history)))))

(defn unexcused "How much of [from to] lies outside these merged spans." [excuses from to]
  (- to from (overlap excuses from to)))

(defn excused-percent "For how much of the time until `to` the services had no deadline." [history to]
  (let [services (keys (services history))]
    (quot (* 100 (reduce + (map #(overlap (excused history %) 0 to) services)))
          (max 1 (* to (count services))))))

(defn common "The spans that lie in one of these and in one of those." [these those]
  (for [[a b] these, [c d] those :when (< (max a c) (min b d))]
    [(max a c) (min b d)]))

(defn gaps "The parts of [from to] that no span covers." [covered from to]
  (common [[from to]] (partition 2 (concat [from] (flatten (merged covered)) [to]))))

(defn covers? "Whether one span covers all of [from to]." [spans from to]
  (boolean (some (fn [[a b]] (and (<= a from) (>= b to))) spans)))

(defn meets? "Whether one span touches [from to] for at least `least`." [spans from to least]
  (boolean (some (fn [[a b]] (>= (- (min b to) (max a from)) least)) spans)))

(defn dead-spans
  "When a region was dead for at least `needed` of these nodes at once."
  [history service region nodes needed]
  (let [by-node (map #(region-spans history service region %) nodes)
        edges (sort-by (juxt first second)
                       (mapcat (fn [spans] (mapcat (fn [[a b]] [[a 1] [b -1]]) spans)) by-node))]
    (loop [edges edges, count 0, since nil, found []]
      (if-let [[at step] (first edges)]
        (let [now (+ count step)]
          (cond
            (and (>= now needed) (nil? since)) (recur (next edges) now at found)
            (and (< now needed) since) (recur (next edges) now nil (if (> at since) (conj found [since at]) found))
            :else (recur (next edges) now since found)))
        found))))

;; --- Verdicts ------------------------------------------------------------------------------------------------------------

(defn verdict
  "What a checker returns. Each violation is {:invariant … :why …}."
  [invariant whys]
  (let [violations (vec (map #(hash-map :invariant invariant :why %) whys))]
    {:valid? (empty? violations) :violations violations}))
