(ns jepsen.quorate.net
  "Partitions with nftables, on either remote: a table on the node that must not receive. Cuts to a region have a table of
  their own, so that a partition and an outage can end apart."
  (:require [clojure.string :as str]
            [jepsen.control :as c]
            [jepsen.net.proto :as p]))

(defn address [test node] (get (:addresses test) node node))

(defn- nft! [& words] (apply c/exec :nft words))

(defn- table! [table]
  (nft! :add :table :inet table)
  (nft! :add :chain :inet table :input (c/lit "'{ type filter hook input priority 0; }'"))
  (nft! :add :chain :inet table :output (c/lit "'{ type filter hook output priority 0; }'")))

(defn- drop-matching! [table chain field addresses]
  (when (seq addresses)
    (table! table)
    (nft! :add :rule :inet table chain :ip field (c/lit (str "'{ " (str/join ", " addresses) " }'")) :drop)))

(defn snub!
  "Drops everything that the current node receives from these addresses."
  [addresses]
  (drop-matching! :jepsen :input :saddr addresses))

(defn cut-off!
  "Drops everything between the current machine and these addresses."
  [addresses]
  (drop-matching! :jepsen-regions :input :saddr addresses)
  (drop-matching! :jepsen-regions :output :daddr addresses))

(defn cut-port!
  "Drops everything that the current node sends to a port of an address."
  [address port]
  (table! :jepsen-regions)
  (nft! :add :rule :inet :jepsen-regions :output :ip :daddr address :tcp :dport port :drop))

(defn- clear! [table]
  (table! table)
  (nft! :delete :table :inet table))

(defn mend-cuts! "Undoes every `cut-port!` and `cut-off!` of the current machine." []
  (clear! :jepsen-regions))

(defn nftables
  "A Net for partitions. It cannot delay or lose packets, because the kernel may lack netem."
  []
  (reify
    p/Net
    (drop! [_ test src dest]
      (c/on-nodes test [dest] (fn [test _] (snub! [(address test src)]))))
    (heal! [_ test]
      (c/on-nodes test (fn [_ _] (clear! :jepsen))))
    (slow! [_ _test] (throw (UnsupportedOperationException. "slow!")))
    (slow! [_ _test _opts] (throw (UnsupportedOperationException. "slow!")))
    (flaky! [_ _test] (throw (UnsupportedOperationException. "flaky!")))
    (fast! [_ _test] nil)
    (shape! [_ _test _nodes _behavior] (throw (UnsupportedOperationException. "shape!")))

    p/PartitionAll
    (drop-all! [_ test grudge]
      (c/on-nodes test (keys grudge)
                  (fn [test node] (snub! (map #(address test %) (get grudge node))))))))
