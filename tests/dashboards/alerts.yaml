# Unit tests of the alert rules: promtool test rules tests/dashboards/alerts.yaml
rule_files: [../../dashboards/alerts.yaml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="perdure", instance="a"}', values: '1x20 0x40'}
      - {series: 'up{job="perdure", instance="b"}', values: '1x60'}
      - {series: 'invariants_broken_total{instance="a", invariant="one_open_run"}', values: '_x30 1x30'}
      - {series: 'membership_problems{instance="b"}', values: '0x30 1x30'}
      - {series: 'persistence_errors{instance="a", operation="commit"}', values: '0x20 0+60x40'}
      - {series: 'persistence_latency_bucket{instance="a", operation="commit", le="1"}', values: '0x60'}
      - {series: 'persistence_latency_bucket{instance="a", operation="commit", le="2"}', values: '0+100x60'}
      - {series: 'persistence_latency_bucket{instance="a", operation="commit", le="+Inf"}', values: '0+100x60'}
      - {series: 'service_errors_resource_exhausted{namespace="n", resource_exhausted_cause="RpsLimit"}', values: '0+600x60'}
      - {series: 'asyncmatch_latency_bucket{namespace="n", taskqueue="q", le="50"}', values: '0x60'}
      - {series: 'asyncmatch_latency_bucket{namespace="n", taskqueue="q", le="100"}', values: '0+10x60'}
      - {series: 'asyncmatch_latency_bucket{namespace="n", taskqueue="q", le="+Inf"}', values: '0+10x60'}
      # The series first appears with the first restart.
      - {series: 'actor_restarts_total{instance="a", kind="shard"}', values: '_x50 1x10'}
      - {series: 'actor_restarts_total{instance="b", kind="shard"}', values: '1x60'}
      - {series: 'scavenger_validation_failures{instance="a", failure="not_shown"}', values: '_x50 1x10'}
      - {series: 'certificates_expiring{instance="a", operation="ServerTls"}', values: '1x60'}
      - {series: 'dynamic_config_update_failure{instance="b"}', values: '0x30 1x30'}
      - {series: 'process_open_fds{instance="a"}', values: '900x60'}
      - {series: 'process_max_fds{instance="a"}', values: '1000x60'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing", alertname!="PerdureDatabaseWrong"}
        eval_time: 55m
        exp_samples:
          - {labels: 'ALERTS{alertname="PerdureDown", alertstate="firing", instance="a", job="perdure", severity="critical"}', value: 1}
          - {labels: 'ALERTS{alertname="PerdurePromiseBroken", alertstate="firing", invariant="one_open_run", severity="critical"}', value: 1}
          - {labels: 'ALERTS{alertname="PerdureClusterTroubled", alertstate="firing", severity="critical"}', value: 1}
          - {labels: 'ALERTS{alertname="PerdureDatabaseFails", alertstate="firing", instance="a", severity="critical"}', value: 1}
          - {labels: 'ALERTS{alertname="PerdureDatabaseSlow", alertstate="firing", severity="warning"}', value: 1}
          - {labels: 'ALERTS{alertname="PerdureLimitReached", alertstate="firing", namespace="n", resource_exhausted_cause="RpsLimit", severity="warning"}', value: 1}
          - {labels: 'ALERTS{alertname="PerdureTasksWait", alertstate="firing", namespace="n", taskqueue="q", severity="warning"}', value: 1}
          - {labels: 'ALERTS{alertname="PerdureActorRestarts", alertstate="firing", instance="a", kind="shard", severity="warning"}', value: 1}
          - {labels: 'ALERTS{alertname="PerdureCertificateExpires", alertstate="firing", severity="warning"}', value: 1}
          - {labels: 'ALERTS{alertname="PerdureConfigurationRefused", alertstate="firing", instance="b", severity="warning"}', value: 1}
          - {labels: 'ALERTS{alertname="PerdureFilesRunOut", alertstate="firing", instance="a", severity="warning"}', value: 1}
      - expr: ALERTS{alertname="PerdureDatabaseWrong"}
        eval_time: 55m
        exp_samples:
          - {labels: 'ALERTS{alertname="PerdureDatabaseWrong", alertstate="firing", failure="not_shown", severity="warning"}', value: 1}
  # A healthy cluster fires no alert.
  - interval: 1m
    input_series:
      - {series: 'up{job="perdure", instance="a"}', values: '1x90'}
      - {series: 'actor_restarts_total{instance="a", kind="shard"}', values: '1x90'}
      - {series: 'scavenger_validation_failures{instance="a", failure="not_shown"}', values: '1x90'}
      - {series: 'membership_problems{instance="a"}', values: '0x90'}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 80m, exp_samples: []}
