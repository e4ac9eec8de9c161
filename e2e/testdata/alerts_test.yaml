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

  - name: nodes that fail at every start
    interval: 1m
    input_series:
      - {series: 'tandem_registrar_ready{job="tandem", instance="r"}', values: 1x200}
      # The only node of a pool fails at once.
      - {series: 'up{job="own", instance="only"}', values: 1x10 0x100 1x80}
      - {series: 'tandem_nats_disconnected{job="own", instance="only"}', values: 0x10 stale _x100 0x80}
      - {series: 'tandem_pools_down{job="own", instance="only", tandem_pool="model"}', values: 0x10 stale _x100 0x80}
      # Another node has the pool of this one.
      - {series: 'up{job="own", instance="first"}', values: 1x10 0x100 1x80}
      - {series: 'tandem_pools_down{job="own", instance="first", tandem_pool="gzip"}', values: 0x10 stale}
      - {series: 'tandem_pools_down{job="own", instance="second", tandem_pool="gzip"}', values: 0x200}
      # A new pod has never answered.
      - {series: 'up{job="prod-tandem-nodes", instance="new"}', values: 0x110 stale}
      # The workers load for minutes before they fail.
      - {series: 'tandem_node_start_time_seconds{job="tandem", instance="slow"}', values: 0x9 1x9 2x9 3x9 4x160}
      - {series: 'up{job="database", instance="stranger"}', values: 0x200}
    promql_expr_test:
      - expr: count by (alertname, instance, tandem_pool) (ALERTS{alertstate="firing"})
        eval_time: 60m
        exp_samples:
          - {labels: '{alertname="TandemPoolLost", instance="only", tandem_pool="model"}', value: 1}
          - {labels: '{alertname="TandemNodeDown", instance="only"}', value: 1}
          - {labels: '{alertname="TandemNodeDown", instance="first"}', value: 1}
          - {labels: '{alertname="TandemNodeDown", instance="new"}', value: 1}
          - {labels: '{alertname="TandemNodeRestarts", instance="slow"}', value: 1}
      - expr: ALERTS
        eval_time: 115m
        exp_samples: []

  - name: updates and removals
    interval: 1m
    input_series:
      - {series: 'tandem_registrar_ready{job="tandem", instance="r"}', values: 1x60}
      # A machine restarts its node.
      - {series: 'up{job="tandem", instance="a"}', values: 1x10 0 1x50}
      - {series: 'tandem_pools_down{job="tandem", instance="a", tandem_pool="a"}', values: 0x10 stale 0x50}
      - {series: 'tandem_node_start_time_seconds{job="tandem", instance="a"}', values: 1x10 stale 2x50}
      # A pod is replaced.
      - {series: 'up{job="tandem-nodes", instance="old"}', values: 1x10 0 stale}
      - {series: 'tandem_pools_down{job="tandem-nodes", instance="old", tandem_pool="b"}', values: 0x10 stale}
      - {series: 'up{job="tandem-nodes", instance="new"}', values: _x13 0 1x45}
      - {series: 'tandem_pools_down{job="tandem-nodes", instance="new", tandem_pool="b"}', values: _x14 0x45}
      # A pool is removed, and its node is later away for a few minutes.
      - {series: 'up{job="tandem", instance="c"}', values: 1x40 0x3 1x15}
      - {series: 'tandem_pools_down{job="tandem", instance="c", tandem_pool="c"}', values: 0x10 stale}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[1h])
        eval_time: 60m
        exp_samples: []

  - name: a node that was removed a day ago, but is still a target
    interval: 5m
    input_series:
      - {series: 'tandem_registrar_ready{job="tandem", instance="r"}', values: 1x300}
      - {series: 'up{job="tandem", instance="a"}', values: 1 0x300}
      - {series: 'tandem_pools_down{job="tandem", instance="a", tandem_pool="a"}', values: 0 stale}
    promql_expr_test:
      - expr: ALERTS
        eval_time: 1450m
        exp_samples: []

  - name: the queue, of which two registrars report
    interval: 1m
    input_series:
      - {series: 'tandem_registrar_ready{job="t", instance="a"}', values: 1x40}
      - {series: 'tandem_queue_dispatcher{job="t", instance="a"}', values: 1x25 0x10}
      - {series: 'tandem_queue_dispatcher{job="t", instance="b"}', values: 0x35}
      - {series: 'tandem_queue_size_bytes{job="t", instance="a"}', values: 90x20 89x4 stale}
      - {series: 'tandem_queue_max_bytes{job="t", instance="a"}', values: 100x25 stale}
      - {series: 'tandem_queue_lasts{job="t", instance="a"}', values: 0x20 1x4 stale}
      - {series: 'tandem_queue_runs_waiting{job="t", instance="a", tandem_pool="m"}', values: 9x25 stale}
      - {series: 'tandem_queue_runs_ready{job="t", instance="a", tandem_pool="m"}', values: 5x25 stale}
      - {series: 'tandem_queue_actors{job="t", instance="a", tandem_pool="m"}', values: 0x20 1x4 stale}
      - {series: 'tandem_queue_runs_ready{job="t", instance="a", tandem_pool="idle"}', values: 0x25 stale}
      - {series: 'tandem_queue_actors{job="t", instance="a", tandem_pool="idle"}', values: 0x25 stale}
      - {series: 'tandem_queue_runs_held{job="t", instance="a", tandem_pool="m"}', values: 4x20 0x4 stale}
      - {series: 'tandem_queue_runs_held{job="t", instance="b", tandem_pool="m"}', values: 4x20 0x4 stale}
      - {series: 'tandem_queue_failing_nodes{job="t", instance="a", tandem_pool="m"}', values: 1x20 0x4 stale}
    promql_expr_test:
      - expr: count by (alertname, tandem_pool) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="TandemQueueNearlyFull"}', value: 1}
          - {labels: '{alertname="TandemQueueInMemory"}', value: 1}
          - {labels: '{alertname="TandemQueueWithoutPool", tandem_pool="m"}', value: 1}
          - {labels: '{alertname="TandemQueueOnHold", tandem_pool="m"}', value: 1}
          - {labels: '{alertname="TandemQueueNodesFail", tandem_pool="m"}', value: 1}
      - expr: ALERTS
        eval_time: 24m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="TandemQueueNotServed"}', value: 1}

  - name: long waits, of which only one is for a worker of a pool that is there
    interval: 1m
    input_series:
      - {series: 'tandem_queue_actors{job="t", instance="a", tandem_pool="m"}', values: 1x40}
      - {series: 'tandem_queue_actors{job="t", instance="b", tandem_pool="m"}', values: 1x40}
      - {series: 'tandem_queue_function_oldest_ready_age_seconds{job="t", instance="a", tandem_pool="m", function="slow"}', values: 0+60x30 0x9}
      - {series: 'tandem_queue_function_oldest_ready_age_seconds{job="t", instance="b", tandem_pool="m", function="slow"}', values: 0+60x30 0x9}
      - {series: 'tandem_queue_function_oldest_ready_age_seconds{job="t", instance="a", tandem_pool="m", function="busy"}', values: 840x40}
      - {series: 'tandem_queue_function_oldest_age_seconds{job="t", instance="a", tandem_pool="m", function="paused"}', values: 9000+60x40}
      - {series: 'tandem_queue_function_oldest_ready_age_seconds{job="t", instance="a", tandem_pool="m", function="paused"}', values: 0x40}
      - {series: 'tandem_queue_function_oldest_ready_age_seconds{job="t", instance="a", tandem_pool="m", function="resumed"}', values: 0x18 9000x3 0x18}
      - {series: 'tandem_queue_actors{job="t", instance="a", tandem_pool="gone"}', values: 0x40}
      - {series: 'tandem_queue_function_oldest_ready_age_seconds{job="t", instance="a", tandem_pool="gone", function="slow"}', values: 0+60x40}
    alert_rule_test:
      - {alertname: TandemRunsWaitTooLong, eval_time: 20m}
      - alertname: TandemRunsWaitTooLong
        eval_time: 21m
        exp_alerts:
          - exp_labels: {job: t, tandem_pool: m, function: slow, severity: warning}
            exp_annotations:
              summary: A run of m/slow has waited for 21m 0s, and needs only a worker. "tandem ps" says why.
      - {alertname: TandemRunsWaitTooLong, eval_time: 31m}

  - name: a hold with its cause
    interval: 1m
    input_series:
      - {series: 'tandem_queue_runs_held{job="t", instance="a", tandem_pool="m"}', values: 4x5}
      - {series: 'tandem_queue_runs_held{job="t", instance="a", tandem_pool="idle"}', values: 0x5}
      - {series: 'tandem_queue_hold{job="t", instance="a", cause="rollback"}', values: 1x5}
    alert_rule_test:
      - alertname: TandemQueueOnHold
        eval_time: 3m
        exp_alerts:
          - exp_labels: {job: t, tandem_pool: m, cause: rollback, severity: warning}
            exp_annotations: {summary: "4 runs of m are on hold (rollback). Cancel or release them."}

  - name: a silent node, and one that is back within a minute
    interval: 1m
    input_series:
      - {series: 'tandem_silent_node_settle_time_seconds{job="t", instance="a", tandem_node="n", tandem_node_uuid="u"}', values: 900x5 stale}
      - {series: 'tandem_silent_node_settle_time_seconds{job="t", instance="b", tandem_node="n", tandem_node_uuid="u"}', values: 900x5 stale}
      - {series: 'tandem_silent_node_settle_time_seconds{job="t", instance="a", tandem_node="o", tandem_node_uuid="v"}', values: _x3 900 stale}
    alert_rule_test:
      - alertname: TandemRunsUnknown
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: t, tandem_node: "n", tandem_node_uuid: u}
            exp_annotations:
              summary: >-
                The runs of node n are unknown, and will be settled by 1970-01-01 00:15:00 +0000 UTC.
                If that machine is off, settle them now with "tandem evict --dead u --reason gone".
      - alertname: TandemRunsUnknown
        eval_time: 7m

  - name: stored failures fire without a gap while the server restarts, and end with their cause
    interval: 1m
    input_series:
      - {series: 'tandem_registrar_ready{instance="r"}', values: 1x30}
      - {series: 'tandem_schedule_failures{job="t", instance="a", schedule="nightly"}', values: 1x5 stale _x9 1x4 stale}
      - {series: 'tandem_schedules_failing{job="t", instance="a"}', values: 1x5 stale _x9 1x4 0x10}
      - {series: 'tandem_function_failing{job="t", instance="a", function="f"}', values: 1x5 stale _x9 1x4 stale}
      - {series: 'tandem_functions_failing{job="t", instance="a"}', values: 1x5 stale _x9 1x4 0x10}
      - {series: 'tandem_machine_vanished{job="t", instance="a", machine="b"}', values: 1x5 stale _x9 1x4 stale}
      - {series: 'tandem_machines_vanished{job="t", instance="a"}', values: 1x5 stale _x9 1x4 0x10}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="TandemScheduleFailing"}', value: 20}
          - {labels: '{alertname="TandemFunctionFailing"}', value: 20}
          - {labels: '{alertname="TandemMachineVanished"}', value: 20}

  - name: a function that mostly fails, beside one that mostly works and one with a burst
    interval: 1m
    input_series:
      - {series: 'tandem_registrar_ready{instance="r"}', values: 1x60}
      - {series: 'tandem_runs_ended_total{instance="a", function="bad", outcome="error"}', values: 0+3x30 90x30}
      - {series: 'tandem_runs_ended_total{instance="b", function="bad", outcome="ok"}', values: 0+1x60}
      - {series: 'tandem_runs_ended_total{function="good", outcome="error"}', values: 0+3x60}
      - {series: 'tandem_runs_ended_total{function="good", outcome="ok"}', values: 0+9x60}
      - {series: 'tandem_runs_ended_total{function="burst", outcome="error"}', values: 0x22 900x40}
      - {series: 'tandem_runs_ended_total{function="burst", outcome="ok"}', values: 0+1x60}
    promql_expr_test:
      - expr: count by (alertname, function) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="TandemFunctionFailsOften", function="bad"}', value: 1}
      - expr: ALERTS
        eval_time: 45m
        exp_samples: []

  - name: Calls and values that keep failing fire an alert, but cancels and a minority of failures do not.
    interval: 1m
    input_series:
      - {series: 'tandem_jobs_ended_total{instance="a", tandem_actor_kind="room", tandem_task_outcome="error"}', values: 0+1x40}
      - {series: 'tandem_jobs_ended_total{instance="a", tandem_actor_kind="room", tandem_task_outcome="ok"}', values: 0x40}
      - {series: 'tandem_jobs_ended_total{instance="a", tandem_actor_kind="mail", tandem_task_outcome="error"}', values: 0+1x40}
      - {series: 'tandem_jobs_ended_total{instance="a", tandem_actor_kind="mail", tandem_task_outcome="canceled"}', values: 0+9x40}
      - {series: 'tandem_jobs_ended_total{instance="b", tandem_actor_kind="mail", tandem_task_outcome="ok"}', values: 0+2x40}
    promql_expr_test:
      - expr: count by (alertname, tandem_actor_kind) (ALERTS{alertstate="firing", alertname=~"TandemJobs.*"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="TandemJobsFailOften", tandem_actor_kind="room"}', value: 1}
