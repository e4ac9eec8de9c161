# Registrar a has each problem for ten minutes. Registrar b has none, or has one for a moment.
rule_files: [../../deploy/monitoring/alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - {series: 'tandem_registrar_ready{instance="a"}', values: 1x15}
      - {series: 'tandem_history_lost{instance="a"}', values: 7x10 0x5}
      - {series: 'tandem_history_lost{instance="b"}', values: 0x8 7 7 0x5}
      - {series: 'tandem_history_short{instance="a"}', values: 1x10 0x5}
      - {series: 'tandem_history_short{instance="b"}', values: 0x15}
      - {series: 'tandem_registrar_clock_offset_seconds{instance="a"}', values: -7200+0x10 0x5}
      - {series: 'tandem_registrar_clock_offset_seconds{instance="b"}', values: 0.9+0x15}
      - {series: 'tandem_voters_failing{instance="a"}', values: 1x10 0x5}
      - {series: 'tandem_voters_failing{instance="b"}', values: 0x15}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="TandemHistoryLostRecords", instance="a"}', value: 1}
          - {labels: '{alertname="TandemHistoryShort", instance="a"}', value: 1}
          - {labels: '{alertname="TandemClocksDiffer", instance="a"}', value: 1}
          - {labels: '{alertname="TandemVotersFailing", instance="a"}', value: 1}
      - expr: ALERTS
        eval_time: 12m
        exp_samples: []
