# Rules for Prometheus: `rule_files: [alerts.yaml]`. Each description gives the remedy.
# An error counter does not exist before its first increment, which `increase` misses: hence `unless ... offset`.
groups:
  - name: perdure
    rules:
      - alert: PerdureDown
        expr: up{job=~".*perdure.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is down"
          description: Check the last lines of its log for the cause.
      - alert: PerdurePromiseBroken
        expr: sum by (invariant) (invariants_broken_total) > 0
        labels: {severity: critical}
        annotations:
          summary: "Invariant {{ $labels.invariant }} was violated"
          description: This is a server bug. `perdure describe cluster` shows the violation; check the database.
      - alert: PerdureClusterTroubled
        expr: max(membership_problems) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Nodes cannot reach each other, or their clocks are skewed
          description: "`perdure describe cluster` names the nodes and what to check."
      - alert: PerdureDatabaseFails
        expr: sum by (instance) (rate(persistence_errors[5m])) > 0.1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Database calls are failing on {{ $labels.instance }}"
          description: Writes are delayed or rejected. Check the database's log, disk and connections.
      - alert: PerdureDatabaseSlow
        expr: histogram_quantile(0.99, sum by (le) (rate(persistence_latency_bucket[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Database p99 latency is above 1 s
          description: Check the database's load and disk.
      - alert: PerdureLimitReached
        expr: sum by (namespace, resource_exhausted_cause) (rate(service_errors_resource_exhausted[5m])) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Requests to {{ $labels.namespace }} are being throttled: {{ $labels.resource_exhausted_cause }}"
          description: Raise the limit in the dynamic configuration, or add a node.
      - alert: PerdureTasksWait
        expr: histogram_quantile(0.99, sum by (le, namespace, taskqueue) (rate(asyncmatch_latency_bucket[5m]))) > 60
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "p99 backlog latency of task queue {{ $labels.taskqueue }} is above 1 min"
          description: "`perdure describe queue {{ $labels.taskqueue }}` shows the cause. Start more workers."
      - alert: PerdureActorRestarts
        expr: sum by (instance, kind) (increase(actor_restarts_total[15m]) > 0 or actor_restarts_total unless actor_restarts_total offset 15m) > 0
        labels: {severity: warning}
        annotations:
          summary: "An actor on {{ $labels.instance }} failed and was restarted"
          description: Check the log for the error.
      - alert: PerdureDatabaseWrong
        expr: sum by (failure) (increase(scavenger_validation_failures[1h]) > 0 or scavenger_validation_failures unless scavenger_validation_failures offset 1h) > 0
        labels: {severity: warning}
        annotations:
          summary: "A database check found {{ $labels.failure }}"
          description: "`perdure db check` names the executions."
      - alert: PerdureCertificateExpires
        expr: max(certificates_expiring) > 0 or max(certificates_expired) > 0
        labels: {severity: warning}
        annotations:
          summary: A certificate in use expires soon
          description: The log names it; it may be an intermediate or a CA. Replace its file; the server reads it without a restart.
      - alert: PerdureConfigurationRefused
        expr: max by (instance) (dynamic_config_update_failure) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The dynamic configuration of {{ $labels.instance }} has errors"
          description: The last valid configuration stays in effect. `perdure config check` names the lines.
      - alert: PerdureFilesRunOut
        expr: process_open_fds / process_max_fds > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is running out of file descriptors"
          description: Raise the open file limit (`ulimit -n`), or new connections will fail.
