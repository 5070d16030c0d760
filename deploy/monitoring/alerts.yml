# Alert rules for Prometheus. `severity: page` wakes somebody: a region dies and nothing moves, or would move.
#
# * Every node answers for the whole cluster, so each rule joins them with `max` or `min`.
# * A node without a leader repeats what it knew last. `and on (instance) quorate_state_age_seconds <= 30` leaves it out.
#   If that leaves out all nodes, QuorateNoLeader is the only page.
# * `a or b` drops b wherever a exists, also if a is 0. So each side of an `or` has its own comparison.
groups:
  - name: quorate
    rules:
      - record: quorate:service_exposed
        # One node that calls the service protected is enough. The states after `unless` are intended, or have their own alert.
        expr: |
          max by (service) (quorate_service_protected and on (instance) quorate_state_age_seconds <= 30) == 0
          unless on (service) (
            (
              quorate_service_observe_only > 0
              or quorate_service_in_window > 0
              or quorate_service_frozen > 0
              or quorate_service_drift > 0
              or quorate_service_stalled > 0
              or quorate_service_no_writes > 0
              or quorate_service_blocked > 0
              or quorate_service_overload > 0
              or quorate_service_switch_open > 0
            ) and on (instance) quorate_state_age_seconds <= 30
          )
          # The reason lies in a deploy, or in a region that people have drained. QuorateRegionDown warns if that is down.
          unless on (service) quorate_finding{kind="not-protected",planned="true"}
      - record: quorate:region_missing
        # It stays missing for a while. Otherwise one that comes and goes would restart the waits of both alerts, and neither would page.
        expr: |
          min by (service, region) (min_over_time(quorate_region_verdict[5m]) and on (instance) quorate_state_age_seconds <= 30) < 0
          unless on (region) (quorate_region_drained > 0 and on (instance) quorate_state_age_seconds <= 30)
      - record: quorate:urgent_finding
        # The states after `unless` are intended, or have their own alert.
        expr: |
          max by (service, kind, subject) (quorate_finding{severity="urgent",service!="",kind!~"stuck|drift"})
          unless on (service) (
            (
              quorate_service_observe_only > 0
              or quorate_service_blocked > 0
              or quorate_service_deploying > 0
              or quorate_service_overload > 0
              or quorate_service_no_writes > 0
              or quorate_service_switch_held > 0
            ) and on (instance) quorate_state_age_seconds <= 30
          )
      - record: quorate:users_in_dead_region
        expr: max by (service, region) (label_replace(quorate:urgent_finding{kind="region-down"}, "region", "$1", "subject", "(.*)"))
      - alert: QuorateFailoverBlocked
        # A deploy may have the application down for five minutes, while another region lives.
        expr: |
          max by (service) (
            (quorate_service_blocked unless on (instance, service) quorate_service_deploying > 0)
            and on (instance) quorate_state_age_seconds <= 30
          ) > 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.service }}: a rule keeps traffic on a dead region or server"
          action: "quoratectl explain {{ $labels.service }}"
      - alert: QuorateOverload
        expr: max by (service) (quorate_service_overload and on (instance) quorate_state_age_seconds <= 30) > 0
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.service }}: regions or servers die in turn as they get traffic"
          action: "quoratectl explain {{ $labels.service }}"
      - alert: QuorateFailoverLate
        # One outage is one page, however many services wait for the provider.
        expr: count by (region) (quorate:users_in_dead_region)
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "Region {{ $labels.region }} has been down for two minutes, and DNS still sends users there"
          action: "quoratectl status"
      - alert: QuorateUrgent
        # Such as a dead server that a stuck record still answers.
        expr: max by (service) (quorate:urgent_finding) unless on (service) quorate:users_in_dead_region
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.service }}: an urgent finding has lasted for two minutes"
          action: "quoratectl status"
      - alert: QuorateNoStandby
        # One outage is one page, however many services share the region.
        expr: count by (region) (quorate:region_missing and on (service) quorate:service_exposed)
        for: 3m
        labels: { severity: page }
        annotations:
          summary: "Region {{ $labels.region }} is down or has just been, so its services would not move if their active region died now"
          action: "quoratectl status"
      - alert: QuorateNotProtected
        expr: quorate:service_exposed unless on (service) quorate:region_missing
        for: 3m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.service }}: traffic would not move if the active region died now"
          action: "quoratectl explain {{ $labels.service }}"
      - alert: QuorateNoWrites
        expr: max by (service) (quorate_service_no_writes and on (instance) quorate_state_age_seconds <= 30) > 0
        for: 5s
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.service }}: no test commit of the database succeeds"
          action: "quoratectl watchdog list {{ $labels.service }}"
      - alert: QuorateWatchdog
        expr: max by (service) (quorate_service_watchdog_warning and on (instance) quorate_state_age_seconds <= 30) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.service }}: a watchdog has a problem that may stop writes later"
          action: "quoratectl watchdog list {{ $labels.service }}"
      - alert: QuorateHighTtl
        expr: max by (service) (quorate_finding{kind="high-ttl"} and on (instance) quorate_state_age_seconds <= 30) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.service }}: a record has a higher TTL than Quorate wrote, so a failover is slow"
          action: "quoratectl provider check --service {{ $labels.service }}"
      - alert: QuorateSwitchHeld
        expr: max by (service) (quorate_service_switch_held and on (instance) quorate_state_age_seconds <= 30) > 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.service }}: an approval, a rule or a failed step holds a switch"
          action: "quoratectl switch show {{ $labels.service }}"
      - alert: QuorateSwitchStuck
        expr: |
          max by (service) (quorate_service_switch_open unless on (instance, service) quorate_service_switch_held and on (instance) quorate_state_age_seconds <= 30) > 0
          unless on (service) quorate:users_in_dead_region
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.service }}: a switch has not ended for five minutes"
          action: "quoratectl explain {{ $labels.service }}"
      - alert: QuorateNoLeader
        expr: min(quorate_state_age_seconds) > 30 or absent(quorate_state_age_seconds)
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "No node has a leader, so nothing can switch"
          action: "quoratectl member list"
      - alert: QuorateRegionDown
        expr: |
          min by (service, region) (quorate_region_verdict) < 0
          unless on (service, region) label_replace(quorate_finding{kind="fenced"}, "region", "$1", "subject", "(.*)")
          unless on (service) (quorate_service_deploying > 0 and on (instance) quorate_state_age_seconds <= 30)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.service }}: region {{ $labels.region }} is down"
          action: "quoratectl explain {{ $labels.service }}"
      - alert: QuorateAtRisk
        # A missing node puts all services at risk, and is one alert: QuorateNodeUnwell. Fewer than three nodes can never spare one.
        expr: |
          max by (service) (quorate_service_at_risk and on (instance) quorate_state_age_seconds <= 30) > 0
          and on () count(count by (member) (quorate_member_refused)) >= 3
          unless on () (quorate_member_refused > 0 or min by (member) (quorate_member_silent_seconds) > 60)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.service }}: traffic would not move if one more node died with the active region"
          action: "quoratectl explain {{ $labels.service }}"
      - alert: QuorateDrift
        expr: max by (service) ((quorate_service_drift > 0 or (quorate_service_stalled > 0 unless on (instance, service) quorate_service_switch_held)) and on (instance) quorate_state_age_seconds <= 30)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.service }}: the record is not as it should be"
          action: "quoratectl explain {{ $labels.service }}"
      - alert: QuorateFrozen
        expr: max by (service) (quorate_service_frozen and on (instance) quorate_state_age_seconds <= 30) > 0
        for: 4h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.service }}: automatic switches have been stopped for four hours"
          action: "quoratectl unfreeze {{ $labels.service }}"
      - alert: QuorateDrainHeld
        expr: |
          max by (region) (
            quorate_region_active > 0 and on (instance, region) quorate_region_drained > 0 and on (instance) quorate_state_age_seconds <= 30
          )
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.region }} is drained, and still gets traffic"
          action: "quoratectl region list"
      - alert: QuorateServerDrainHeld
        expr: max by (address) (quorate_server_drain_remaining and on (instance) quorate_state_age_seconds <= 30) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.address }} is drained, and still gets traffic"
          action: "quoratectl server list"
      - alert: QuorateFlapping
        expr: max by (service) (quorate_service_flapping and on (instance) quorate_state_age_seconds <= 30) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.service }}: three automatic switches within an hour, or a server flaps"
          action: "quoratectl switch list {{ $labels.service }}"
      - alert: QuorateRegionDegraded
        expr: max by (service, region) (quorate_region_degraded and on (instance) quorate_state_age_seconds <= 30) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.service }}: probes of {{ $labels.region }} fail or are slow again and again"
          action: "quoratectl explain {{ $labels.service }}"
      - alert: QuorateProbeWarning
        expr: max by (service, region, kind) (quorate_region_warning and on (instance) quorate_state_age_seconds <= 30) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.service }}: probes of {{ $labels.region }} pass with the warning {{ $labels.kind }}"
          action: "quoratectl explain {{ $labels.service }}"
      - alert: QuorateNodeUnwell
        expr: max by (member, site) (quorate_member_refused) > 0 or min by (member, site) (quorate_member_silent_seconds) > 60
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.member }} ({{ $labels.site }}) takes no part in the cluster"
          action: "quoratectl member list"
      - alert: QuorateNodeCannotWrite
        expr: max by (member, site) (quorate_member_write_errors and on (instance) quorate_state_age_seconds <= 30) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.member }} ({{ $labels.site }}) cannot write all records and tables, so it should not lead"
          action: "quoratectl provider check"
      - alert: QuorateNewLeaders
        expr: sum(increase(quorate_leaderships_total[1h])) > 10
        labels: { severity: warning }
        annotations:
          summary: "More than ten new leaders within an hour: look for a node or a link that stalls"
          action: "quoratectl member list"
      - alert: QuorateNoticesFail
        expr: |
          sum by (channel) (increase(quorate_notifications_total{result="failed"}[15m])) > 3
          or sum by (channel) (increase(quorate_notifications_total{result="refused"}[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "The channel {{ $labels.channel }} does not take the alerts"
          action: "quoratectl notify test"
      - alert: QuorateDiskFull
        expr: quorate_disk_free_bytes < 512 * 1024 * 1024
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: less than 512 MiB are free, and below 16 MiB the node stops"
          action: "df -h /var/lib/quorate"
      - alert: QuorateCertificateExpires
        expr: quorate_certificate_expires_timestamp_seconds - time() < 14 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: the certificate expires within two weeks"
          action: "quoratectl pki renew"
