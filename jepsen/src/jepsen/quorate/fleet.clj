(ns jepsen.quorate.fleet
  "The numbers of the nodes. No number is used twice: a node that lost its disk gets a new one.")

(defn fleet
  "The first voters are 1, 2, 3 and so on. The other sites are spare."
  [voters]
  (let [numbers (range 1 (inc (count voters)))]
    {:numbers (atom (zipmap voters numbers))
     :newest (atom (count voters))
     :outdated (atom (set numbers))
     :voters (atom (vec voters))}))

(defn number "A node's number; nil while it has none." [test node] (get @(:numbers (:fleet test)) node))

(defn node-of "The node with this number." [test number]
  (some (fn [[node of]] (when (= of number) node)) @(:numbers (:fleet test))))

(defn nodes "The nodes with a number, in the order of the test." [test] (filterv #(number test %) (:sites test)))

(defn spares "The nodes without a number." [test] (filterv #(not (number test %)) (:sites test)))

(defn voters "The voters, as far as the nemesis knows." [test] @(:voters (:fleet test)))

(defn voters! [test nodes] (reset! (:voters (:fleet test)) (vec nodes)))

(defn add-number! "Gives a node a new number." [test node]
  (let [number (swap! (:newest (:fleet test)) inc)]
    (swap! (:numbers (:fleet test)) assoc node number)
    number))

(defn remove-number! "Takes a node's number away." [test node]
  (swap! (:numbers (:fleet test)) dissoc node))

(defn outdated "The nodes that still have the programs with which the run began." [test]
  (filterv #(contains? @(:outdated (:fleet test)) (number test %)) (:sites test)))

(defn upgraded! [test node] (swap! (:outdated (:fleet test)) disj (number test node)))
