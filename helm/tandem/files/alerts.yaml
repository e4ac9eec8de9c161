# Generated from deploy/monitoring/alerts.yaml by make docs. Do not edit.
groups:
  - name: tandem
    rules:
      - alert: TandemRegistrarDown
        expr: |
          tandem_gossip_members{state="dead"} > 0
          or (up == 0 and last_over_time(tandem_registrar_ready[1d]))
          or absent(tandem_registrar_ready)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A registrar is dead or cut off. "tandem check" names it.
      - alert: TandemRegistrarDegraded
        expr: (tandem_registrar_degraded == 1 or tandem_registrar_ready == 0) unless tandem_registrar_draining == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Registrar {{ $labels.instance }} may give wrong answers. "tandem check" says why.
      - alert: TandemHistoryFailing
        expr: tandem_history_failing == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Registrar {{ $labels.instance }} cannot save its history, or the file is damaged. "tandem check" says why.
      - alert: TandemHistoryLostRecords
        expr: tandem_history_lost > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The history of registrar {{ $labels.instance }} has lost records. "tandem check" says why.
      - alert: TandemHistoryShort
        expr: tandem_history_short == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The history of registrar {{ $labels.instance }} reaches back less far than --history-age. Raise --history-size.
      - alert: TandemVotersFailing
        expr: tandem_voters_failing == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Registrar {{ $labels.instance }} sees a problem with the votes on singletons and entities. "tandem check" says what to do.
      - alert: TandemClocksDiffer
        expr: abs(tandem_registrar_clock_offset_seconds) > 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The clock of registrar {{ $labels.instance }} differs from those of the others by {{ $value | humanizeDuration }}.
      - alert: TandemNodeDisconnected
        expr: tandem_nats_disconnected > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.instance }} has no connection to NATS. Its log says why.
      - alert: TandemCertificateExpires
        expr: tandem_certificate_expiry_seconds - time() < 14 * 86400
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The certificate of {{ $labels.instance }}, or its authority, expires in {{ $value | humanizeDuration }}.
      - alert: TandemWorkersFail
        expr: sum without (tandem_pool) (increase(tandem_workers_failed_total[5m])) > 3
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Workers on {{ $labels.instance }} keep failing. Look for "worker failed" in its log.
      - alert: TandemPoolDown
        expr: tandem_pools_down > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Pool {{ $labels.tandem_pool }} on {{ $labels.instance }} has no working worker, or cannot store files. Look for "worker failed" and "pool cannot store files" in the node's log.
      - alert: TandemPoolLost
        expr: |
          last_over_time(tandem_pools_down[1d])
          and on (job, instance) up == 0
          and on (job, instance, tandem_pool)
            (last_over_time(tandem_pools_down[10m]) or last_over_time(ALERTS{alertname="TandemPoolLost"}[10m]))
          unless on (job, namespace, tandem_pool) tandem_pools_down
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.instance }} is down, and no other node has the pool {{ $labels.tandem_pool }}. Its log says why.
      - alert: TandemNodeDown
        expr: |
          (up{job=~"tandem|.*tandem.*-nodes"} == 0 or (up == 0 and on (job) last_over_time(tandem_nats_disconnected[1d])))
          unless on (job, instance) last_over_time(tandem_registrar_ready[1d])
          unless (up offset 1d == 0 and max_over_time(up[1d]) == 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} does not answer, or fails at every start. Its log says why.
      - alert: TandemNodeRestarts
        expr: changes(tandem_node_start_time_seconds[1h]) > 3
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} has restarted {{ $value }} times within an hour. Its log says why.
      - alert: TandemQueueNotServed
        expr: max without (instance, pod) (tandem_queue_dispatcher) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No registrar serves the queue, so runs are neither queued nor begun. "tandem check" says why.
      - alert: TandemQueueNearlyFull
        expr: max without (instance, pod) (tandem_queue_size_bytes / (tandem_queue_max_bytes > 0)) >= 0.9
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The queue is {{ $value | humanizePercentage }} full. "tandem check" says what to do.
      - alert: TandemQueueWithoutPool
        expr: max without (instance, pod) (tandem_queue_runs_ready > 0 and tandem_queue_actors == 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} runs wait for {{ $labels.tandem_pool }}, but no node has that pool."
      - alert: TandemRunsWaitTooLong
        expr: |
          max without (instance, pod) (
            tandem_queue_function_oldest_ready_age_seconds > 15 * 60
            unless ignoring (function) tandem_queue_actors == 0
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            A run of {{ $labels.tandem_pool }}/{{ $labels.function }} has waited for {{ $value | humanizeDuration }}, and needs only a worker.
            "tandem ps" says why.
      - alert: TandemQueueOnHold
        expr: >-
          max without (instance, pod) (
            tandem_queue_runs_held * ignoring (tandem_pool, cause) group_left (cause) tandem_queue_hold
            or ignoring (cause) tandem_queue_runs_held
          ) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} runs of {{ $labels.tandem_pool }} are on hold{{ with $labels.cause }} ({{ . }}){{ end }}. Cancel or release them."
      - alert: TandemQueueNodesFail
        expr: max without (instance, pod) (tandem_queue_failing_nodes) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Runs of {{ $labels.tandem_pool }} fail on some nodes, but not on others. "tandem queue" names them.
      - alert: TandemQueueInMemory
        expr: max without (instance, pod, tandem_pool) (tandem_queue_runs_waiting > 0 and ignoring (tandem_pool) tandem_queue_lasts == 0)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Queued runs end with the last registrar. Give registrars --state-dir or --database.
      - alert: TandemRunsUnknown
        expr: max without (instance, pod) (tandem_silent_node_settle_time_seconds)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: >-
            The runs of node {{ $labels.tandem_node }} are unknown, and will be settled by {{ $value | humanizeTimestamp }}.
            If that machine is off, settle them now with
            "tandem evict --dead {{ $labels.tandem_node_uuid }} --reason gone".
      - alert: TandemScheduleFailing
        expr: |
          max without (instance, pod) (tandem_schedule_failures)
          or (max without (alertname, alertstate, severity) (ALERTS{alertname="TandemScheduleFailing", alertstate="firing"})
            and on (job, namespace) last_over_time(tandem_schedules_failing[1h])
            unless on (job, namespace) tandem_schedules_failing)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The schedule {{ $labels.schedule }} of {{ $labels.owner }} keeps failing. "tandem schedule list" names its last run.
      - alert: TandemFunctionFailing
        expr: |
          max without (instance, pod) (tandem_function_failing)
          or (max without (alertname, alertstate, severity) (ALERTS{alertname="TandemFunctionFailing", alertstate="firing"})
            and on (job, namespace) last_over_time(tandem_functions_failing[1h])
            unless on (job, namespace) tandem_functions_failing)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Runs of {{ $labels.tandem_pool }}/{{ $labels.function }} keep failing. "tandem failures" shows why.
      - alert: TandemMachineVanished
        expr: |
          max without (instance, pod) (tandem_machine_vanished)
          or (max without (alertname, alertstate, severity) (ALERTS{alertname="TandemMachineVanished", alertstate="firing"})
            and on (job, namespace) last_over_time(tandem_machines_vanished[1h])
            unless on (job, namespace) tandem_machines_vanished)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Machine {{ $labels.machine }} has vanished. Start it, or remove it with "tandem machines remove {{ $labels.machine_id }}".
      - alert: TandemFunctionFailsOften
        expr: |
          sum without (instance, pod, machine, outcome) (increase(tandem_runs_ended_total{outcome=~"error|deadline|lost"}[10m])) >= 5
          > (sum without (instance, pod, machine, outcome) (increase(tandem_runs_ended_total{outcome="ok"}[10m])) > 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Most runs of {{ $labels.tandem_pool }}/{{ $labels.function }} fail. "tandem failures" shows why.
      - alert: TandemJobsFailOften
        expr: |
          sum without (instance, pod, tandem_task_outcome) (increase(tandem_jobs_ended_total{tandem_task_outcome="error"}[10m])) >= 5
          > sum without (instance, pod, tandem_task_outcome) (increase(tandem_jobs_ended_total{tandem_task_outcome="ok"}[10m]))
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Most jobs of {{ $labels.tandem_actor_kind }} fail. Its page in the dashboard shows which.
