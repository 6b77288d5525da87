# Alerting rules for the collector's metrics. Add this file to rule_files in prometheus.yml.
#
# Each instance of a program has its own view of the cluster, so each alert keeps the instance's labels.
groups:
  - name: anywriter
    rules:
      - alert: AnywriterNoWriter
        # A mesh whose writes wait has its own alert.
        expr: |
          max without (node, work) (anywriter_node_eligible{work="writes"} * ignoring (work) anywriter_node_up) == 0
            unless anywriter_writes_waiting == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No node of {{ $labels.cluster }} takes writes.
          description: Run anywriter doctor with the program's data source name. Drop this rule for a program that lists only standbys.

      - alert: AnywriterMeshWritesWait
        expr: anywriter_writes_waiting == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The writes of the mesh {{ $labels.cluster }} wait.
          description: The servers can't elect a writer safely. anywriter status names the cause and the remedy.

      - alert: AnywriterOldPrimaryRuns
        # Such a node is healthy, so anywriter_node_up is 1.
        expr: anywriter_node_role{role="Superseded"} == 1 and ignoring (role) anywriter_node_up == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The old primary {{ $labels.node }} still runs.
          description: The driver sends it no work, but other programs may still write there. Stop it, or make it a standby.

      - alert: AnywriterOperationsFindNoNode
        expr: increase(anywriter_no_node_total[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: Operations on {{ $labels.cluster }} fail because no node is available.
          description: The program's errors have a line for each node with its cause.

      - alert: AnywriterUnknownOutcomes
        expr: increase(anywriter_node_outcomes_total{outcome="CommitSent"}[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: Writes on {{ $labels.node }} end with an unknown outcome.
          description: Connections break during commits, or commits wait for a synchronous standby. Run anywriter doctor.

      - alert: AnywriterNodeDown
        expr: anywriter_node_up == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} is down, or refuses this program."
          description: The other nodes have to do its work. Run anywriter doctor.

      - alert: AnywriterReplicationStopped
        expr: anywriter_node_replication_stopped == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} receives or applies no changes."
          description: A failover to this node would lose commits. Run anywriter doctor.

      - alert: AnywriterOvertakenReserve
        expr: anywriter_node_overtaken == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} may keep older rows than the writer, and can't get the writes."
          description: Run anywriter mesh accept, which compares its rows, or rebuild it.

      - alert: AnywriterReplicationLags
        expr: anywriter_node_lagging == 1 or anywriter_node_replication_lag_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} lags by more than max_lag, or by more than a minute."
          description: Check its load, its link to the other servers, and long queries that hold up replay.

      - alert: AnywriterOperationsQueue
        expr: anywriter_queue_length > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Operations on {{ $labels.cluster }} wait for a connection.
          description: Set a higher max_conns_per_node, or shorten the work. Commits that wait for a standby also fill the pool.

      - alert: AnywriterProgramStalls
        expr: increase(anywriter_stalls_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The program gets too little CPU time.
          description: It notices failed nodes late. Raise its CPU limit.
