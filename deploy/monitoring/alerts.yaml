# Alert rules for Prometheus. The comments "When" and "Do" of each rule also make up its row in docs/metrics.md.
groups:
  - name: tandem
    rules:
      - alert: TandemRegistrarDown
        # When: Other registrars or Prometheus have lost a registrar.
        # Do: Start it. `tandem check` names it.
        expr: |
          tandem_gossip_members{state="dead"} > 0
          or (up == 0 and last_over_time(tandem_registrar_ready[1d]))
          or absent(tandem_registrar_ready)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A registrar is dead or cut off. "tandem check" names it.

      - alert: TandemRegistrarDegraded
        # When: A registrar is not ready, or its answers may be wrong, as in a split cluster. One mass failure of nodes ends sooner.
        # Do: `tandem check` says why.
        expr: (tandem_registrar_degraded == 1 or tandem_registrar_ready == 0) unless tandem_registrar_draining == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Registrar {{ $labels.instance }} may give wrong answers. "tandem check" says why.

      - alert: TandemHistoryFailing
        # When: A registrar cannot save its history, or use its file. Work goes on.
        # Do: `tandem check` says why.
        expr: tandem_history_failing == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Registrar {{ $labels.instance }} cannot save its history, or the file is damaged. "tandem check" says why.

      - alert: TandemHistoryLostRecords
        # When: A registrar has lost records, and no other has given them back.
        # Do: `tandem check` says why. Check the disk.
        expr: tandem_history_lost > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The history of registrar {{ $labels.instance }} has lost records. "tandem check" says why.

      - alert: TandemHistoryShort
        # When: The history is full, and has removed records that are younger than `--history-age`.
        # Do: Raise `--history-size`, or lower `--history-age`.
        expr: tandem_history_short == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The history of registrar {{ $labels.instance }} reaches back less far than --history-age. Raise --history-size.

      - alert: TandemVotersFailing
        # When: A registrar does not vote, or more run than `--voters` says.
        # Do: `tandem check` names it, and says what to do.
        expr: tandem_voters_failing == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Registrar {{ $labels.instance }} sees a problem with the votes on singletons and entities. "tandem check" says what to do.

      - alert: TandemClocksDiffer
        # When: A registrar's clock is more than a second off.
        # Do: Set it right, for example with NTP.
        expr: abs(tandem_registrar_clock_offset_seconds) > 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The clock of registrar {{ $labels.instance }} differs from those of the others by {{ $value | humanizeDuration }}.

      - alert: TandemNodeDisconnected
        # When: A node runs, but has no connection to NATS.
        # Do: Check port 4222, and the node's [log](logs.md).
        expr: tandem_nats_disconnected > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.instance }} has no connection to NATS. Its log says why.

      - alert: TandemCertificateExpires
        # When: A certificate or its authority expires within two weeks.
        # Do: [Renew it](security.md#tls). Lower the threshold if your certificates live less than eight weeks.
        expr: tandem_certificate_expiry_seconds - time() < 14 * 86400
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The certificate of {{ $labels.instance }}, or its authority, expires in {{ $value | humanizeDuration }}.

      - alert: TandemWorkersFail
        # When: More than three workers on a node failed within five minutes.
        # Do: Look for `worker failed` in the node's log.
        expr: sum without (tandem_pool) (increase(tandem_workers_failed_total[5m])) > 3
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Workers on {{ $labels.instance }} keep failing. Look for "worker failed" in its log.

      - alert: TandemPoolDown
        # When: A pool on a node has no working worker, or cannot store files. A pool whose workers stopped because they were idle does not count.
        # Do: Look for `worker failed`, `pool cannot store files` and `processes cannot be killed` in the node's log.
        expr: tandem_pools_down > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Pool {{ $labels.tandem_pool }} on {{ $labels.instance }} has no working worker, or cannot store files. Look for "worker failed" and "pool cannot store files" in the node's log.

      # It begins only for a pool that the node had when it last answered. It then lasts for up to a day.
      - alert: TandemPoolLost
        # When: A node does not answer, and no other node has one of its pools.
        # Do: Read the node's log. If you have removed the node, remove its target from Prometheus.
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

      # A node that has never started has no metrics, so it is known by its job. The names are those of the manual and the chart.
      - alert: TandemNodeDown
        # When: A node does not answer, or fails at every start.
        # Do: Read the node's log. If you have removed the node, remove its target from Prometheus.
        expr: |
          (up{job=~"tandem|.*tandem.*-nodes"} == 0 or (up == 0 and on (job) last_over_time(tandem_nats_disconnected[1d])))
          unless on (job, instance) last_over_time(tandem_registrar_ready[1d])
          unless (up offset 1d == 0 and max_over_time(up[1d]) == 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} does not answer, or fails at every start. Its log says why.

      # A node whose workers fail after a long start answers almost every scrape.
      - alert: TandemNodeRestarts
        # When: A node has restarted more than three times within an hour.
        # Do: Read the end of its log before a restart. On Kubernetes, check for `OOMKilled`.
        expr: changes(tandem_node_start_time_seconds[1h]) > 3
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} has restarted {{ $value }} times within an hour. Its log says why.

      # All registrars report the same queue, so the rules about it drop the labels that tell them apart.
      - alert: TandemQueueNotServed
        # When: No registrar serves the queue. Runs are neither queued nor begun.
        # Do: `tandem check` says why.
        expr: max without (instance, pod) (tandem_queue_dispatcher) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No registrar serves the queue, so runs are neither queued nor begun. "tandem check" says why.

      - alert: TandemQueueNearlyFull
        # When: The queue has used 90 % of its room.
        # Do: Add workers, cancel runs, or raise `--history-size`.
        expr: max without (instance, pod) (tandem_queue_size_bytes / (tandem_queue_max_bytes > 0)) >= 0.9
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The queue is {{ $value | humanizePercentage }} full. "tandem check" says what to do.

      - alert: TandemQueueWithoutPool
        # When: Runs are ready, but no node has their pool.
        # Do: Start a node, or check the autoscaler.
        expr: max without (instance, pod) (tandem_queue_runs_ready > 0 and tandem_queue_actors == 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} runs wait for {{ $labels.tandem_pool }}, but no node has that pool."

      # The age leaves out the runs that are not due, on hold, paused, or held up by their group or batch.
      - alert: TandemRunsWaitTooLong
        # When: A run that needs only a worker has waited for more than 15 minutes, although a node has its pool.
        # Do: `tandem ps` says why. Add workers, or [allow longer waits](monitoring.md#runs-that-wait-too-long).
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
        # When: Runs are on hold, and wait for an operator. The label `cause` says why.
        # Do: Cancel those that have run already, and then [release the others](history.md#runs-on-hold) with `tandem queue release`.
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
        # When: Queued runs fail on a node, but not on others.
        # Do: `tandem queue` names it, and `tandem failures` shows why.
        expr: max without (instance, pod) (tandem_queue_failing_nodes) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Runs of {{ $labels.tandem_pool }} fail on some nodes, but not on others. "tandem queue" names them.

      - alert: TandemQueueInMemory
        # When: Runs wait in a queue that ends with the last registrar.
        # Do: Give registrars `--state-dir` or `--database`.
        expr: max without (instance, pod, tandem_pool) (tandem_queue_runs_waiting > 0 and ignoring (tandem_pool) tandem_queue_lasts == 0)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Queued runs end with the last registrar. Give registrars --state-dir or --database.

      - alert: TandemRunsUnknown
        # When: A node with runs does not answer. Their groups and batches wait until the runs are settled.
        # Do: Start that node, or wait. If its machine is off, run the command in the alert.
        expr: max without (instance, pod) (tandem_silent_node_settle_time_seconds)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: >-
            The runs of node {{ $labels.tandem_node }} are unknown, and will be settled by {{ $value | humanizeTimestamp }}.
            If that machine is off, settle them now with
            "tandem evict --dead {{ $labels.tandem_node_uuid }} --reason gone".

      # The next three read what the registrars have stored, so they need no window that a nightly job must fit into.
      # Their second part keeps an alert firing for up to an hour while no registrar can tell, as during a restart.
      - alert: TandemScheduleFailing
        # When: The last two runs of a schedule have failed.
        # Do: `tandem schedule list` names its last run. After the repair, `tandem schedule run NAME` ends the alert.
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
        # When: The last three runs of a function have failed.
        # Do: `tandem failures` shows why. A run that succeeds ends the alert.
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
        # When: A machine that has joined is gone, and has not stopped in order.
        # Do: Start it, or remove it with `tandem machines remove`.
        expr: |
          max without (instance, pod) (tandem_machine_vanished)
          or (max without (alertname, alertstate, severity) (ALERTS{alertname="TandemMachineVanished", alertstate="firing"})
            and on (job, namespace) last_over_time(tandem_machines_vanished[1h])
            unless on (job, namespace) tandem_machines_vanished)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Machine {{ $labels.machine }} has vanished. Start it, or remove it with "tandem machines remove {{ $labels.machine_id }}".

      # It waits for longer than its window, so that one burst of failures does not fire it.
      - alert: TandemFunctionFailsOften
        # When: Runs of a function go on failing more often than they succeed, at least five in ten minutes.
        # Do: `tandem failures` shows why.
        expr: |
          sum without (instance, pod, machine, outcome) (increase(tandem_runs_ended_total{outcome=~"error|deadline|lost"}[10m])) >= 5
          > (sum without (instance, pod, machine, outcome) (increase(tandem_runs_ended_total{outcome="ok"}[10m])) > 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Most runs of {{ $labels.tandem_pool }}/{{ $labels.function }} fail. "tandem failures" shows why.

      # Unlike the rules above, it needs the metrics of nodes, and also sees work that is no run.
      - alert: TandemJobsFailOften
        # When: Most [jobs](monitoring.md#what-the-figures-count) of a pool, Go actor, kind of entities or topic go on failing, at least five in ten minutes.
        # Do: `tandem failures` shows why. For a topic, a subscriber is too slow and misses values.
        expr: |
          sum without (instance, pod, tandem_task_outcome) (increase(tandem_jobs_ended_total{tandem_task_outcome="error"}[10m])) >= 5
          > sum without (instance, pod, tandem_task_outcome) (increase(tandem_jobs_ended_total{tandem_task_outcome="ok"}[10m]))
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Most jobs of {{ $labels.tandem_actor_kind }} fail. Its page in the dashboard shows which.
