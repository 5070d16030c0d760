(ns jepsen.quorate.machine
  "Files and daemons of a machine. Each has its own directory and pid files, because namespaces share files and processes."
  (:require [clojure.java.io :as io]
            [clojure.string :as str]
            [jepsen.control :as c]
            [jepsen.control.util :as cu]))

(defn path [machine & names] (str/join "/" (list* "/opt/quorate-jepsen" machine names)))

(defn on "Calls `f` with the test and the machine, so that its commands run there." [test machine f]
  (get (c/on-nodes test [machine] f) machine))

(defn write! [text remote-path]
  (c/exec :printf "%s" text :> remote-path))

(defn install-program! [test machine directory program]
  (let [source (.getCanonicalPath (io/file directory program))]
    (c/exec :rm :-f (path machine program))
    (if (:netns? test)
      (c/exec :ln :-s source (path machine program))
      (c/upload source (path machine program)))))

(defn log-file [machine daemon] (path machine (str daemon ".log")))

(defn- pid-file [machine daemon] (path machine (str daemon ".pid")))

(defn start! "Starts a daemon, unless it runs." [machine daemon env command]
  (apply cu/start-daemon! {:logfile (log-file machine daemon) :pidfile (pid-file machine daemon) :chdir (path machine)
                           :match-executable? false :env env}
         command))

(defn kill! [machine daemon] (cu/stop-daemon! (pid-file machine daemon)))

(defn pid [machine daemon] (c/exec :cat (pid-file machine daemon)))

(defn signal! [machine daemon signal]
  (when (cu/exists? (pid-file machine daemon))
    (c/exec :kill signal (pid machine daemon))))

(defn stop! "Sends SIGTERM, and waits until the daemon has ended." [machine daemon]
  (c/exec :start-stop-daemon :--stop :--retry "TERM/30" :--remove-pidfile :--pidfile (pid-file machine daemon)))

(defn log-files [machine]
  (into {} (for [name (str/split-lines (c/exec :ls (path machine))) :when (str/ends-with? name ".log")]
             [(path machine name) name])))
