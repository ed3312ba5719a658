# Prometheus alerts for Rempart. Scrape controllers as job rempart-controller and agents as job rempart-agent.
# `symptom` links to the runbook section in docs/operating/symptoms.md.
groups:
  - name: rempart
    rules:
      - alert: RempartNoLeader
        expr: max(rempart_raft_has_leader) == 0 or absent(rempart_raft_has_leader)
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: The cluster has no leader and accepts no changes
          symptom: docs/operating/symptoms.md#no-leader
      - alert: RempartControllerDown
        expr: up{job="rempart-controller"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Controller {{ $labels.instance }} is down
          symptom: docs/operating/symptoms.md#controller-down
      - alert: RempartControllerBehind
        expr: rempart_raft_slowest_peer_lag_entries > 10000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A controller is {{ $value }} entries behind
          symptom: docs/operating/symptoms.md#controller-behind
      - alert: RempartStatesDiffer
        expr: rempart_state_differs == 1
        labels: { severity: critical }
        annotations:
          summary: The states of the controllers have diverged
          symptom: docs/operating/symptoms.md#states-differ
      - alert: RempartDatabaseBehind
        expr: rempart_postgres_up == 0 or rempart_projection_lag_bytes > 16 * 1024 * 1024
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: The database of {{ $labels.instance }} is down or lagging
          symptom: docs/operating/symptoms.md#database-behind
      - alert: RempartControllerDisk
        expr: rempart_disk_free_bytes < 0.1 * rempart_disk_size_bytes and rempart_disk_free_bytes < 20 * 1024 * 1024 * 1024
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The disk of {{ $labels.instance }} has {{ $value | humanize1024 }}B left'
          symptom: docs/operating/symptoms.md#controller-disk
      - alert: RempartRootKey
        expr: rempart_root_key_failing == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The TPM or the key service of {{ $labels.instance }} fails
          symptom: docs/operating/symptoms.md#root-key
      - alert: RempartCertificateEnds
        expr: >-
          rempart_certificate_ends_timestamp_seconds{shown_to="api"} - time() < 14 * 86400
          or rempart_certificate_ends_timestamp_seconds{shown_to="machines"} - time() < 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'A certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}'
          symptom: docs/operating/symptoms.md#certificate-ends
      - alert: RempartRequestsFail
        expr: >-
          sum(rate(rempart_http_requests_total{status=~"5.."}[5m])) > 0.01 * sum(rate(rempart_http_requests_total[5m]))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: More than 1 % of all requests fail
          symptom: docs/operating/symptoms.md#requests-fail
      - alert: RempartHostUnreachable
        expr: max by (host, zone) (rempart_host_up) == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Host {{ $labels.host }} is unreachable
          symptom: docs/operating/symptoms.md#host-unreachable
      - alert: RempartHostFenced
        expr: max by (host, zone) (rempart_host_fence{state=~"fencing|fenced"}) == 1
        labels: { severity: warning }
        annotations:
          summary: Host {{ $labels.host }} has failed, and is fenced or being fenced
          symptom: docs/operating/symptoms.md#host-fenced
      - alert: RempartFailoverBlocked
        expr: max by (host, zone) (rempart_host_failover_resources{state="blocked"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: No host can take {{ $value }} resources of the failed host {{ $labels.host }}
          symptom: docs/operating/symptoms.md#failover-blocked
      - alert: RempartFailoverHeld
        expr: count by (reason) (max by (host, reason) (rempart_host_failover_held{reason!="nothing-to-restart"}))
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $value }} unreachable hosts are not fenced automatically ({{ $labels.reason }})'
          symptom: docs/operating/symptoms.md#failover-held
      - alert: RempartFenceLifting
        expr: max by (host, zone) (rempart_host_fence{state="lifting"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Host {{ $labels.host }} is reachable again, but cannot lift its fence
          symptom: docs/operating/symptoms.md#fence-lifting
      - alert: RempartNoFailoverCapacity
        expr: max(rempart_failover_uncovered_hosts) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The instances of {{ $value }} hosts would not all be restarted after a failure
          symptom: docs/operating/symptoms.md#no-failover-capacity
      - alert: RempartHypervisorAway
        expr: rempart_agent_hypervisor_up == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: libvirt on {{ $labels.instance }} is not responding
          symptom: docs/operating/symptoms.md#hypervisor-away
      - alert: RempartGuestsFail
        expr: rempart_agent_guests_failing > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} guests on {{ $labels.instance }} cannot reach their desired state'
          symptom: docs/operating/symptoms.md#guests-fail
      - alert: RempartHostDisk
        expr: max by (level) (rempart_hosts_short_of_disk_space) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} hosts are short of disk space ({{ $labels.level }})'
          symptom: docs/operating/symptoms.md#host-disk
      - alert: RempartPool
        expr: >-
          min by (pool) (rempart_pool_up) == 0
          or min by (pool) (rempart_pool_bytes{what="free"} / ignoring (what) rempart_pool_bytes{what="size"}) < 0.15
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Storage pool {{ $labels.pool }} is filling up, or a host cannot use it'
          symptom: docs/operating/symptoms.md#pool
      - alert: RempartGpu
        expr: max by (host, model) (rempart_host_gpus{what="offered"} - ignoring (what) rempart_host_gpus{what="usable"}) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} GPUs of model {{ $labels.model }} on {{ $labels.host }} are quarantined or unavailable'
          symptom: docs/operating/symptoms.md#gpu
      - alert: RempartCeph
        expr: min by (pool) (rempart_pool_ceph_healthy) == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'The Ceph cluster of storage pool {{ $labels.pool }} is not healthy'
          symptom: docs/operating/symptoms.md#ceph
      - alert: RempartNoRoom
        expr: >-
          sum by (zone) (max by (host, zone) (rempart_host_memory_bytes{what="allocated"}))
          > 0.9 * sum by (zone) (max by (host, zone) (rempart_host_memory_bytes{what="allocatable"}))
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Zone {{ $labels.zone }} has allocated over 90 % of its memory
          symptom: docs/operating/symptoms.md#no-room
      - alert: RempartInstancesWait
        expr: max(rempart_instances_waiting_for_a_host) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} instances are waiting for a host'
          symptom: docs/operating/symptoms.md#instances-wait
      - alert: RempartBackupsMissing
        expr: max(rempart_volumes_without_backup) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} volumes have no recent backup despite a backup schedule'
          symptom: docs/operating/symptoms.md#backups-missing
      - alert: RempartControlPlaneBackupMissing
        expr: max(rempart_control_plane_backup_recent) == 0 or max(rempart_control_plane_backup_failing_targets) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The control plane has no recent backup off the controllers, or a backup target fails
          symptom: docs/operating/symptoms.md#control-plane-backup
      - alert: RempartRecoveryKitMissing
        expr: max(rempart_recovery_kit_current) == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: No operator has fetched a current recovery kit
          symptom: docs/operating/symptoms.md#recovery-kit
      - alert: RempartUntrackedChanges
        expr: increase(rempart_agent_backup_untracked_chunks_total[1d]) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: A backup on {{ $labels.instance }} found changes that earlier backups may lack
          symptom: docs/operating/symptoms.md#untracked-changes
      - alert: RempartDrainBlocked
        expr: >-
          max by (host, zone) (rempart_host_drain_guests) > 0
          unless max by (host, zone) (rempart_host_drain_resources{state=~"waiting|migrating"}) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'The drain of host {{ $labels.host }} cannot move {{ $value }} running guests'
          symptom: docs/operating/symptoms.md#drain-blocked
      - alert: RempartMigrationStuck
        expr: max by (step) (rempart_objects_overdue{kind="migration"}) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} migrations are overdue in step {{ $labels.step }}'
          symptom: docs/operating/symptoms.md#migration-stuck
      - alert: RempartMigrationsFail
        expr: max(rempart_migrations_finished_last_hour{outcome="failed"}) >= 3
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} migrations have failed in the last hour'
          symptom: docs/operating/symptoms.md#migrations-fail
      - alert: RempartOverdue
        expr: >-
          sum by (kind, step) (max without (instance) (rempart_objects_overdue{kind!="migration",step!~"awaiting-host|awaiting-key"})) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} resources of kind {{ $labels.kind }} are overdue in step {{ $labels.step }}'
          symptom: docs/operating/symptoms.md#overdue
