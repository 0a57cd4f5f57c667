# Rules for Prometheus: `rule_files: [alerts.yaml]`. Each says what to do.
# A counter of faults is not there before the first one, which `increase` alone does not see: hence `unless ... offset`.
groups:
  - name: perdure
    rules:
      - alert: PerdureDown
        expr: up{job=~".*perdure.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is down"
          description: The last lines of its log say why.
      - alert: PerdurePromiseBroken
        expr: sum by (invariant) (invariants_broken_total) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.invariant }} does not hold"
          description: A fault of the server. `perdure describe cluster` shows what was found; check the database.
      - alert: PerdureClusterTroubled
        expr: max(membership_problems) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Nodes do not reach each other, or a clock is off
          description: "`perdure describe cluster` says which, and what to look at."
      - alert: PerdureDatabaseFails
        expr: sum by (instance) (rate(persistence_errors[5m])) > 0.1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Calls of the database fail on {{ $labels.instance }}"
          description: Changes wait or are refused. Look at the database's log, its disk and its connections.
      - alert: PerdureDatabaseSlow
        expr: histogram_quantile(0.99, sum by (le) (rate(persistence_latency_bucket[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The database takes more than a second for one call of a hundred
          description: Look at its load and its disk.
      - alert: PerdureLimitReached
        expr: sum by (namespace, resource_exhausted_cause) (rate(service_errors_resource_exhausted[5m])) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Requests of {{ $labels.namespace }} are refused: {{ $labels.resource_exhausted_cause }}"
          description: Raise the limit in the dynamic configuration, or add a node.
      - alert: PerdureTasksWait
        expr: histogram_quantile(0.99, sum by (le, namespace, taskqueue) (rate(asyncmatch_latency_bucket[5m]))) > 60
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Tasks of {{ $labels.taskqueue }} wait more than a minute for a worker"
          description: "`perdure describe queue {{ $labels.taskqueue }}` says what holds them up. Start more workers."
      - alert: PerdureActorRestarts
        expr: sum by (instance, kind) (increase(actor_restarts_total[15m]) > 0 or actor_restarts_total unless actor_restarts_total offset 15m) > 0
        labels: {severity: warning}
        annotations:
          summary: "A part of {{ $labels.instance }} failed and was started anew"
          description: The log has the fault.
      - alert: PerdureDatabaseWrong
        expr: sum by (failure) (increase(scavenger_validation_failures[1h]) > 0 or scavenger_validation_failures unless scavenger_validation_failures offset 1h) > 0
        labels: {severity: warning}
        annotations:
          summary: "A check of the database found {{ $labels.failure }}"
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
          description: The last good one holds. `perdure config check` names the lines.
      - alert: PerdureFilesRunOut
        expr: process_open_fds / process_max_fds > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} soon has no room for new connections"
          description: Raise the limit of open files.
