# Unit tests of the alerts on failovers, for `promtool test rules`. Two controllers export the same gauges.
rule_files: [../../../packaging/monitoring/alerts.yml]
evaluation_interval: 1m
tests:
  - name: a fence fires at once, and an unfenced host does not
    interval: 1m
    input_series:
      - { series: 'rempart_host_fence{host="dead",zone="a",state="fenced",instance="c1"}', values: 1x5 }
      - { series: 'rempart_host_fence{host="dead",zone="a",state="fenced",instance="c2"}', values: 1x5 }
      - { series: 'rempart_host_fence{host="silent",zone="a",state="unfenced"}', values: 1x5 }
      - { series: 'rempart_host_fence{host="back",zone="a",state="lifting"}', values: 1x5 }
    alert_rule_test:
      - alertname: RempartHostFenced
        eval_time: 0m
        exp_alerts:
          - exp_labels: { severity: warning, host: dead, zone: a }
            exp_annotations:
              summary: Host dead has failed, and is fenced or being fenced
              symptom: docs/operating/symptoms.md#host-fenced
      - { alertname: RempartFenceLifting, eval_time: 4m }
      - alertname: RempartFenceLifting
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, host: back, zone: a }
            exp_annotations:
              summary: Host back is reachable again, but cannot lift its fence
              symptom: docs/operating/symptoms.md#fence-lifting
  - name: only resources that no host can take block a failover
    interval: 1m
    input_series:
      - { series: 'rempart_host_failover_resources{host="full",zone="a",state="blocked",instance="c1"}', values: 2x5 }
      - { series: 'rempart_host_failover_resources{host="full",zone="a",state="blocked",instance="c2"}', values: 2x5 }
      - { series: 'rempart_host_failover_resources{host="local",zone="a",state="blocked"}', values: 0x5 }
      - { series: 'rempart_host_failover_resources{host="local",zone="a",state="manual"}', values: 3x5 }
    alert_rule_test:
      - { alertname: RempartFailoverBlocked, eval_time: 0m }
      - alertname: RempartFailoverBlocked
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: critical, host: full, zone: a }
            exp_annotations:
              summary: No host can take 2 resources of the failed host full
              symptom: docs/operating/symptoms.md#failover-blocked
  - name: held hosts fire once per reason, unless they have nothing to restart
    interval: 1m
    input_series:
      - { series: 'rempart_host_failover_held{host="h1",zone="a",reason="many-hosts-silent",instance="c1"}', values: 1x5 }
      - { series: 'rempart_host_failover_held{host="h1",zone="a",reason="many-hosts-silent",instance="c2"}', values: 1x5 }
      - { series: 'rempart_host_failover_held{host="h2",zone="a",reason="many-hosts-silent",instance="c1"}', values: 1x5 }
      - { series: 'rempart_host_failover_held{host="h3",zone="a",reason="nothing-to-restart"}', values: 1x5 }
    alert_rule_test:
      - alertname: RempartFailoverHeld
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: critical, reason: many-hosts-silent }
            exp_annotations:
              summary: 2 unreachable hosts are not fenced automatically (many-hosts-silent)
              symptom: docs/operating/symptoms.md#failover-held
  - name: a lack of spare capacity fires only if it lasts
    interval: 1m
    input_series:
      - { series: 'rempart_failover_uncovered_hosts{instance="c1"}', values: 2x60 }
      - { series: 'rempart_failover_uncovered_hosts{instance="c2"}', values: 2x60 }
    alert_rule_test:
      - { alertname: RempartNoFailoverCapacity, eval_time: 59m }
      - alertname: RempartNoFailoverCapacity
        eval_time: 60m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: The instances of 2 hosts would not all be restarted after a failure
              symptom: docs/operating/symptoms.md#no-failover-capacity
