# promtool test rules testdata/alerts_test.yml
#
# Each case lists all alerts that fire at a time. A check without samples means that none does.
rule_files: [../alerts.yml]
evaluation_interval: 30s
tests:
  - name: a healthy primary with a standby
    interval: 30s
    input_series:
      - {series: 'anywriter_node_up{node="a"}', values: '1x30'}
      - {series: 'anywriter_node_up{node="b"}', values: '1x30'}
      - {series: 'anywriter_node_eligible{node="a", work="writes"}', values: '1x30'}
      - {series: 'anywriter_node_eligible{node="b", work="writes"}', values: '0x30'}
      - {series: 'anywriter_writes_waiting', values: '0x30'}
      - {series: 'anywriter_node_role{node="a", role="Writer"}', values: '1x30'}
      - {series: 'anywriter_node_role{node="a", role="Superseded"}', values: '0x30'}
      - {series: 'anywriter_node_outcomes_total{node="a", outcome="Committed"}', values: '0+9x30'}
      - {series: 'anywriter_node_outcomes_total{node="a", outcome="CommitSent"}', values: '3x30'}
      - {series: 'anywriter_no_node_total', values: '3x30'}
      - {series: 'anywriter_stalls_total', values: '3x30'}
      - {series: 'anywriter_queue_length', values: '0 4 0x28'}
      - {series: 'anywriter_node_replication_lag_seconds{node="b"}', values: '1x30'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 4m
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m

  - name: a failover, after which the old primary returns
    interval: 30s
    input_series:
      - {series: 'anywriter_node_up{node="a"}', values: '1 0 0 0 0 1x9'}
      - {series: 'anywriter_node_up{node="b"}', values: '1x14'}
      - {series: 'anywriter_node_eligible{node="a", work="writes"}', values: '1 0x13'}
      - {series: 'anywriter_node_eligible{node="b", work="writes"}', values: '0 0 1x12'}
      - {series: 'anywriter_node_role{node="a", role="Superseded"}', values: '0 0 1x12'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1m
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="AnywriterNodeDown"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="AnywriterOldPrimaryRuns"}', value: 1}

  - name: an only node that is down, and is still tried
    interval: 30s
    input_series:
      - {series: 'anywriter_node_up{node="a"}', values: '1 0x9'}
      - {series: 'anywriter_node_eligible{node="a", work="writes"}', values: '1x10'}
      - {series: 'anywriter_writes_waiting', values: '0x10'}
      - {series: 'anywriter_no_node_total', values: '0+5x10'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="AnywriterNoWriter"}', value: 1}
          - {labels: '{alertname="AnywriterNodeDown"}', value: 1}
          - {labels: '{alertname="AnywriterOperationsFindNoNode"}', value: 1}

  - name: a mesh with a short handover, whose writes wait later
    interval: 30s
    input_series:
      - {series: 'anywriter_node_up{node="a"}', values: '1x12'}
      - {series: 'anywriter_node_eligible{node="a", work="writes"}', values: '1 0 1 1 0x8'}
      - {series: 'anywriter_writes_waiting', values: '0 1 0 0 1x8'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1m30s
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="AnywriterMeshWritesWait"}', value: 1}

  - name: commits that wait for a standby
    interval: 30s
    input_series:
      - {series: 'anywriter_node_outcomes_total{node="a", outcome="CommitSent"}', values: '0+2x14'}
      - {series: 'anywriter_queue_length', values: '9x14'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="AnywriterUnknownOutcomes"}', value: 1}
          - {labels: '{alertname="AnywriterOperationsQueue"}', value: 1}

  - name: replication that has stopped
    interval: 30s
    input_series:
      - {series: 'anywriter_node_replication_stopped{node="b"}', values: '1x20'}
      - {series: 'anywriter_node_lagging{node="b"}', values: '0x20'}
      - {series: 'anywriter_node_replication_lag_seconds{node="b"}', values: '0+30x20'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="AnywriterReplicationStopped"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="AnywriterReplicationStopped"}', value: 1}
          - {labels: '{alertname="AnywriterReplicationLags"}', value: 1}

  - name: an overtaken reserve
    interval: 30s
    input_series:
      - {series: 'anywriter_node_overtaken{node="a"}', values: '0x10'}
      - {series: 'anywriter_node_overtaken{node="b"}', values: '1x10'}
    promql_expr_test:
      - expr: count by (alertname, node) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="AnywriterOvertakenReserve", node="b"}', value: 1}

  - name: a starved program
    interval: 30s
    input_series:
      - {series: 'anywriter_stalls_total', values: '0+1x30'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="AnywriterProgramStalls"}', value: 1}
