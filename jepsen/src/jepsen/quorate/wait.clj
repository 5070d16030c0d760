(ns jepsen.quorate.wait
  "Waits for conditions.")

(defn until
  "Calls `f` until it returns something true, and returns that. nil after so many seconds."
  [seconds f]
  (let [deadline (+ (System/nanoTime) (* seconds 1000000000))]
    (loop []
      (or (f)
          (when (< (System/nanoTime) deadline)
            (Thread/sleep 400)
            (recur))))))

(defn until!
  "The same for what must happen."
  [what f]
  (or (until 90 f) (throw (IllegalStateException. (str "timed out; expected: " what)))))
