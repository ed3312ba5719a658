# Unit tests of the alerts on drains and migrations, for `promtool test rules`. Two controllers export the same gauges.
rule_files: [../../../packaging/monitoring/alerts.yml]
evaluation_interval: 1m
tests:
  - name: a drain is blocked only if guests run and nothing more will move
    interval: 1m
    input_series:
      - { series: 'rempart_host_drain_guests{host="blocked",zone="a",instance="c1"}', values: 2x30 }
      - { series: 'rempart_host_drain_guests{host="blocked",zone="a",instance="c2"}', values: 2x30 }
      - { series: 'rempart_host_drain_resources{host="blocked",zone="a",state="blocked"}', values: 2x30 }
      - { series: 'rempart_host_drain_resources{host="blocked",zone="a",state="migrating"}', values: 0x30 }
      - { series: 'rempart_host_drain_guests{host="busy",zone="a"}', values: 2x30 }
      - { series: 'rempart_host_drain_resources{host="busy",zone="a",state="blocked"}', values: 1x30 }
      - { series: 'rempart_host_drain_resources{host="busy",zone="a",state="migrating"}', values: 1x30 }
      - { series: 'rempart_host_drain_guests{host="drained",zone="a"}', values: 0x30 }
      - { series: 'rempart_host_drain_resources{host="drained",zone="a",state="blocked"}', values: 1x30 }
    alert_rule_test:
      - { alertname: RempartDrainBlocked, eval_time: 14m }
      - alertname: RempartDrainBlocked
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, host: blocked, zone: a }
            exp_annotations:
              summary: The drain of host blocked cannot move 2 running guests
              symptom: docs/operating/symptoms.md#drain-blocked
  - name: an overdue migration fires only its own alert
    interval: 1m
    input_series:
      - { series: 'rempart_objects_overdue{kind="migration",step="transferring",instance="c1"}', values: 2x5 }
      - { series: 'rempart_objects_overdue{kind="migration",step="transferring",instance="c2"}', values: 2x5 }
    alert_rule_test:
      - { alertname: RempartOverdue, eval_time: 2m }
      - alertname: RempartMigrationStuck
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, step: transferring }
            exp_annotations:
              summary: 2 migrations are overdue in step transferring
              symptom: docs/operating/symptoms.md#migration-stuck
  - name: the third failed migration fires, and cancellations do not count
    interval: 1m
    input_series:
      - { series: 'rempart_migrations_finished_last_hour{outcome="failed",instance="c1"}', values: 2 3 }
      - { series: 'rempart_migrations_finished_last_hour{outcome="failed",instance="c2"}', values: 2 3 }
      - { series: 'rempart_migrations_finished_last_hour{outcome="cancelled",instance="c1"}', values: 9 9 }
    alert_rule_test:
      - { alertname: RempartMigrationsFail, eval_time: 0m }
      - alertname: RempartMigrationsFail
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: 3 migrations have failed in the last hour
              symptom: docs/operating/symptoms.md#migrations-fail
