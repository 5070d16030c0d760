(ns jepsen.quorate.nemesis.disks
  "Each sync of some nodes waits first, through strace. That excuses no deadline."
  (:require [clojure.string :as str]
            [jepsen.control :as c]
            [jepsen.quorate.ctl :as ctl]
            [jepsen.quorate.fleet :as fleet]
            [jepsen.quorate.machine :as machine]
            [jepsen.quorate.node :as node]
            [jepsen.quorate.wait :as wait]))

(def ^:private tracer "strace")

(defn- slow-down! [sync-ms _test site]
  (machine/write! "" (machine/path site "syncs"))
  (machine/start! site tracer {}
                  ["/usr/bin/strace" :-qq :-f :-o (machine/path site "syncs") :-e "trace=fsync,fdatasync"
                   :-e (str "inject=fsync,fdatasync:delay_enter=" sync-ms "ms") :-p (machine/pid site node/daemon)])
  (wait/until! "a sync has waited" #(str/includes? (c/exec :cat (machine/path site "syncs")) "DELAYED")))

(defn- begin! [test kind]
  (let [voters (count (fleet/voters test))
        ;; A slow minority costs no time, and a slow majority ten syncs. The deadlines have 3 s to spare.
        [victims sync-ms] (case kind
                            :slow-leader [1 2000]
                            :slow-minority [(quot (dec voters) 2) 2000]
                            :slow-all [voters 300])
        sites (vec (take victims (ctl/leader-first test)))]
    (c/on-nodes test sites (partial slow-down! sync-ms))
    (fn [] (c/on-nodes test sites (fn [_ site] (machine/kill! site tracer))))))

(def package {:faults [:slow-leader :slow-minority :slow-all] :begin! begin!})
