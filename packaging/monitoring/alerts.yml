# Prometheus alerts of Rempart. Scrape controllers as the job rempart-controller and agents as the job rempart-agent.
# `symptom` is the heading of docs/operating/symptoms.md that says what to do.
groups:
  - name: rempart
    rules:
      - alert: RempartNoLeader
        expr: max(rempart_raft_has_leader) == 0 or absent(rempart_raft_has_leader)
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: No controller leads; nothing can be changed
          symptom: docs/operating/symptoms.md#no-leader
      - alert: RempartControllerDown
        expr: up{job="rempart-controller"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Controller {{ $labels.instance }} does not answer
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
          summary: The controllers have different states
          symptom: docs/operating/symptoms.md#states-differ
      - alert: RempartDatabaseBehind
        expr: rempart_postgres_up == 0 or rempart_projection_lag_bytes > 16 * 1024 * 1024
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: The database of {{ $labels.instance }} takes no rows, or too slowly
          symptom: docs/operating/symptoms.md#database-behind
      - alert: RempartControllerDisk
        expr: rempart_disk_free_bytes < 0.1 * rempart_disk_size_bytes and rempart_disk_free_bytes < 20 * 1024 * 1024 * 1024
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The disk of {{ $labels.instance }} has {{ $value | humanize1024 }}B left'
          symptom: docs/operating/symptoms.md#controller-disk
      - alert: RempartCertificateEnds
        expr: >-
          rempart_certificate_ends_timestamp_seconds{shown_to="api"} - time() < 14 * 86400
          or rempart_certificate_ends_timestamp_seconds{shown_to="machines"} - time() < 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'A certificate of {{ $labels.instance }} ends in {{ $value | humanizeDuration }}'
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
          summary: Host {{ $labels.host }} is out of touch
          symptom: docs/operating/symptoms.md#host-unreachable
      - alert: RempartHypervisorAway
        expr: rempart_agent_hypervisor_up == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: libvirt on {{ $labels.instance }} does not answer
          symptom: docs/operating/symptoms.md#hypervisor-away
      - alert: RempartGuestsFail
        expr: rempart_agent_guests_failing > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} guests on {{ $labels.instance }} are not as their tenants want them'
          symptom: docs/operating/symptoms.md#guests-fail
      - alert: RempartHostDisk
        expr: max by (level) (rempart_hosts_short_of_disk_space) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The disk space of {{ $value }} hosts is {{ $labels.level }}'
          symptom: docs/operating/symptoms.md#host-disk
      - alert: RempartPool
        expr: >-
          min by (pool) (rempart_pool_up) == 0
          or min by (pool) (rempart_pool_bytes{what="free"} / ignoring (what) rempart_pool_bytes{what="size"}) < 0.15
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Pool {{ $labels.pool }} is filling up, or a host cannot use it'
          symptom: docs/operating/symptoms.md#pool
      - alert: RempartNoRoom
        expr: >-
          sum by (zone) (max by (host, zone) (rempart_host_memory_bytes{what="allocated"}))
          > 0.9 * sum by (zone) (max by (host, zone) (rempart_host_memory_bytes{what="allocatable"}))
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Zone {{ $labels.zone }} has given out 90 % of its memory
          symptom: docs/operating/symptoms.md#no-room
      - alert: RempartInstancesWait
        expr: max(rempart_instances_waiting_for_a_host) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} instances wait for a host'
          symptom: docs/operating/symptoms.md#instances-wait
      - alert: RempartBackupsMissing
        expr: max(rempart_volumes_without_backup) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} volumes have no recent backup, though a schedule asks for it'
          symptom: docs/operating/symptoms.md#backups-missing
      - alert: RempartOverdue
        expr: sum by (kind, step) (max without (instance) (rempart_objects_overdue{step!~"awaiting-host|awaiting-key"})) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} resources of the kind {{ $labels.kind }} are overdue in the step {{ $labels.step }}'
          symptom: docs/operating/symptoms.md#overdue
