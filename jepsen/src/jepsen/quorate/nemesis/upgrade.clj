(ns jepsen.quorate.nemesis.upgrade
  "A rolling upgrade in random order, one node at a time. After the last one the cluster takes the new version."
  (:require [jepsen.quorate.ctl :as ctl]
            [jepsen.quorate.fleet :as fleet]
            [jepsen.quorate.machine :as machine]
            [jepsen.quorate.node :as node]
            [jepsen.quorate.truths :refer [fault! truth!]]
            [jepsen.random :as rand]))

(defn- restart! [test site]
  (machine/stop! site node/daemon)
  (node/put-program! test site (:binaries test))
  (node/start! test site))

(defn- begin! [test kind]
  (when-let [site (first (rand/shuffle (fleet/outdated test)))]
    (fault! test kind :start)
    (machine/on test site restart!)
    (fleet/upgraded! test site)
    (fault! test kind :stop))
  (fn []
    (when (empty? (fleet/outdated test))
      (ctl/insist! test "cluster" "version" "--take" "--yes")
      (truth! test :upgraded {}))))

(def package {:faults [:upgrade] :begin! begin!})
