# The last line of a good demo: one switch for the outage, every switch complete, and no violation.
.event == "summary"
and .violations == []
and ([.switches[] | select(.cause == "failover")] | length == 1)
and all(.switches[]; .status == "observed")
and ([.switches[].epoch] == [range(1; (.switches | length) + 1)])
