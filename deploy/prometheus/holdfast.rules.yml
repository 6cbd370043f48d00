# Alert rules for Prometheus: see docs/how-to/monitor.md. The names of Holdfast's scrape jobs must begin with "holdfast".
# Every API reports the same values for the installation, so the rules take their maximum.
groups:
  - name: holdfast-control-plane
    rules:
      - alert: HoldfastServiceDown
        expr: up{job=~"holdfast.*"} == 0
        for: 2m
        labels: { severity: critical }
        annotations: { summary: '{{ $labels.instance }} of {{ $labels.job }} does not answer.' }
      - alert: HoldfastDependencyDown
        expr: holdfast_dependency_up{name!="read-models"} == 0
        for: 2m
        labels: { severity: critical }
        annotations: { summary: 'The check {{ $labels.name }} fails on {{ $labels.instance }}. Its /readyz says why.' }
      - alert: HoldfastListsAreOld
        expr: holdfast_projector_lag_seconds > 60
        for: 2m
        labels: { severity: warning }
        annotations: { summary: 'The read model {{ $labels.read_model }} is more than a minute behind.' }

  - name: holdfast-clusters
    rules:
      - alert: HoldfastOperationStuck
        expr: max(holdfast_operations_open{state="stuck"}) > 0
        labels: { severity: critical }
        annotations: { summary: 'An operation is stuck and needs an operator.' }
      - alert: HoldfastOperationNotStarted
        expr: max(holdfast_operations_oldest_age_seconds{state="accepted"}) > 120
        labels: { severity: warning }
        annotations: { summary: 'An operation was accepted more than two minutes ago, and has not started.' }
      - alert: HoldfastFailover
        expr: max by (outcome) (increase(holdfast_operations_ended_total{kind="fail-over-cluster"}[15m])) > 0
        labels: { severity: critical }
        annotations: { summary: 'A failover has ended as {{ $labels.outcome }}.' }
      - alert: HoldfastClusterNotHealthy
        expr: max by (project, cluster, health) (holdfast_cluster_health{health!="healthy"})
        for: 5m
        labels: { severity: critical }
        annotations: { summary: 'The health of {{ $labels.cluster }} is {{ $labels.health }}.' }
      - alert: HoldfastBackupOld
        expr: time() - max by (project, cluster) (holdfast_backup_newest_timestamp_seconds) > 26 * 3600
        for: 1h
        labels: { severity: critical }
        annotations: { summary: '{{ $labels.cluster }} has no backup of the last 26 hours.' }
      - alert: HoldfastBackupFailing
        expr: max by (project, cluster) (holdfast_backup_failing) == 1
        for: 15m
        labels: { severity: critical }
        annotations: { summary: 'The backups of {{ $labels.cluster }}, their verification or log archiving fail.' }
      - alert: HoldfastStandbyBehind
        expr: max by (project, cluster) (holdfast_standby_loss_seconds) > 60
        for: 2m
        labels: { severity: critical }
        annotations: { summary: 'A forced switch to {{ $labels.cluster }} would lose more than a minute of writes.' }
      - alert: HoldfastWraparound
        expr: max by (project, cluster) (holdfast_exhaustion_percent{kind="wraparound"}) >= 50
        labels: { severity: critical }
        annotations: { summary: '{{ $labels.cluster }} will refuse writes unless old rows are vacuumed. See its findings.' }
      - alert: HoldfastKeyExhaustion
        expr: max by (project, cluster) (holdfast_exhaustion_percent{kind="key-exhaustion"}) >= 75
        labels: { severity: critical }
        annotations: { summary: 'A sequence or key of {{ $labels.cluster }} is running out of values. See its findings.' }
      - alert: HoldfastDiskFilling
        expr: max by (project, cluster, node) (predict_linear(holdfast_node_disk_used_bytes[1h], 12 * 3600) - holdfast_node_disk_total_bytes) > 0
        for: 30m
        labels: { severity: warning }
        annotations: { summary: 'The disk of {{ $labels.node }} will be full within 12 hours.' }
      - alert: HoldfastDiskNearlyFull
        expr: max by (project, cluster, node) (holdfast_node_disk_used_bytes / holdfast_node_disk_total_bytes) > 0.95
        labels: { severity: critical }
        annotations: { summary: 'The disk of {{ $labels.node }} is more than 95 % full.' }
