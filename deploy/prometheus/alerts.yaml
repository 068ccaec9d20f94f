# Prometheus alerting rules. Add this file to rule_files. Severity "page" means act now, even at night, and "ticket" means this week.
groups:
  - name: replicante
    rules:
      - alert: ReplicanteNoLeader
        expr: sum(replicante_leading) < 1 or absent(replicante_leading)
        for: 1m
        labels: {severity: page}
        annotations:
          summary: No replicore process leads, so no run continues.
          description: See which replicore processes are up and what they log, and whether etcd and the store answer. `replictl leader` asks them.
      - alert: ReplicanteTwoLeaders
        expr: sum(replicante_leading) > 1
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} replicore processes report that they lead."
          description: Only one of them can change runs. Does this Prometheus read two installations? Then give each a label, and sum by it.
      - alert: ReplicanteLeadershipChangesOften
        expr: round(sum(increase(replicante_takeovers_total[15m]))) > 3 # rounded, because increase() extrapolates 3 changes to about 3.2
        labels: {severity: ticket}
        annotations:
          summary: The leader changed more than 3 times in 15 minutes.
          description: The reasons are in `replicante_leaderships_lost_total` and in the logs. Often etcd is slow, or a replicore process has too little processor time.
      - alert: ReplicanteStoreUnavailable
        expr: max(replicante_store_unavailable) > 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: The primary store does not answer, so no run continues.
          description: Runs continue by themselves when it answers again. `replicore store check` says what is wrong.
      - alert: ReplicanteCommitsFail
        expr: sum by (result) (rate(replicante_commits_total{result!="ok"}[5m])) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "Decisions about runs cannot be stored ({{ $labels.result }})."
          description: The leader's log says why.
      - alert: ReplicanteCommitsAreSlow
        expr: histogram_quantile(0.99, sum by (le) (rate(replicante_commit_seconds_bucket[5m]))) > 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Storing a decision takes {{ $value | humanizeDuration }}."
          description: Each step of a run waits for it. Look at the load and the disks of the primary store.
      - alert: ReplicanteEtcdFails
        expr: sum by (instance) (rate(replicante_etcd_errors_total[5m])) > 0.1
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "Calls of etcd by {{ $labels.instance }} fail."
          description: One silent member is enough for this, and runs continue. Without a majority of the members nobody leads.
      - alert: ReplicanteEtcdIsFull
        expr: sum(increase(replicante_etcd_errors_total{code="ResourceExhausted"}[5m])) > 0
        labels: {severity: page}
        annotations:
          summary: etcd refuses writes, so nobody can be elected and no node can register.
          description: Its database has reached its quota. See "etcd is full" in docs/troubleshooting/control-plane.md.
      - alert: ReplicanteEtcdFillsUp
        # From the metrics of etcd itself.
        expr: max by (instance) (etcd_mvcc_db_total_size_in_bytes / etcd_server_quota_backend_bytes) > 0.7
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "The database of etcd on {{ $labels.instance }} has reached {{ $value | humanizePercentage }} of its quota."
          description: At 100 % etcd refuses writes. See "etcd is full" in docs/troubleshooting/control-plane.md.
      - alert: ReplicanteQueuesGrow
        expr: sum(replicante_mailbox_inputs) + sum(replicante_dispatcher_queue) > 5000
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} inputs and calls wait in the leader."
          description: It is overloaded, or the store is slow. Runs continue, but late.
      - alert: ReplicanteReplicaCutOff
        expr: max by (instance) (replicante_cut_off) > 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "The leader does not reach {{ $labels.instance }}, which sends its agents to other replicore processes."
          description: Check its api.advertise, and the network between the replicore processes. See docs/troubleshooting/connections.md.
      - alert: ReplicanteReplicaFillsUp
        expr: max by (instance) (replicante_agent_connections / replicante_agent_connections_max) > 0.8
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of the agents that it can."
          description: It has little room for those of a replicore process that fails. See "An agent cannot register" in docs/troubleshooting/connections.md.
      - alert: ReplicanteHookFails
        expr: max by (hook) (replicante_notify_lag_seconds) > 900 or max by (hook) (replicante_notify_undelivered) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Hook {{ $labels.hook }} does not take its messages."
          description: "`replictl notify list {{ $labels.hook }}` says why. What was given up is sent again by `replictl notify retry {{ $labels.hook }}`."
      - alert: ReplicanteCertificateExpires
        expr: min by (instance, certificate) (replicante_cert_expiry_seconds) < 172800
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.certificate }} of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}."
          description: Certificates of the built-in authority are renewed long before, unless the replicore process logs why not. Replace your own; the replicore process reads the files again by itself.
      - alert: ReplicanteAuthorityExpires
        expr: max by (certificate) (replicante_ca_expires_soon) > 0
        labels: {severity: ticket}
        annotations:
          summary: "The certificate authority {{ $labels.certificate }} is due for replacement."
          description: "`replictl doctor` says when it expires. No certificate outlives it. See \"Renew the CA\" in security/certificates.md."
      - alert: ReplicanteEtcdCertificateExpires
        expr: min by (certificate) (replicante_cert_expiry_seconds{certificate=~"https://.*"}) < 2592000
        labels: {severity: ticket}
        annotations:
          summary: "The certificate of etcd at {{ $labels.certificate }} expires in {{ $value | humanizeDuration }}."
          description: Nobody renews it by itself. When the certificates of etcd expire, nobody can lead. See "Renew the certificates of etcd" in security/certificates.md.

      # The findings of clusters. A finding that another explains fires nothing, and the cause of an outage fires only ReplicanteWritesDown.
      # Only the leader exports findings, so max_over_time keeps an alert firing while the leader changes.
      - alert: ReplicanteWritesDown
        expr: >-
          (max by (cluster) (replicante_cluster_writes_down_seconds) or max by (cluster) (max_over_time(replicante_cluster_writes_down_seconds[2m]))) > 0
          or max by (cluster) (replicante_writes_down_seconds) > 0
        labels: {severity: page}
        annotations:
          summary: "A shard of cluster {{ $labels.cluster }} takes no writes."
          description: "`replictl doctor -c {{ $labels.cluster }}` shows the shard, the cause and the next step."
      - alert: ReplicanteShardSplit
        expr: max by (cluster) (max_over_time(replicante_cluster_unexplained_findings{code="shard_split"}[2m])) > 0
        labels: {severity: page}
        annotations:
          summary: "A shard of cluster {{ $labels.cluster }} takes writes on several sides."
          description: "`replictl doctor -c {{ $labels.cluster }}` shows the sides and the next step."
      - alert: ReplicanteRedundancyAtRisk
        expr: max by (cluster, code) (max_over_time(replicante_cluster_unexplained_findings{rank="redundancy",severity!="note"}[2m])) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Cluster {{ $labels.cluster }} has less redundancy than it should ({{ $labels.code }})."
          description: "`replictl doctor -c {{ $labels.cluster }}` shows the nodes, the cause and the next step."
      - alert: ReplicanteRestartAtRisk
        expr: max by (cluster, code) (max_over_time(replicante_cluster_unexplained_findings{rank="restart",severity!="note"}[2m])) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "The next restart in cluster {{ $labels.cluster }} may wait, fail or do harm ({{ $labels.code }})."
          description: "`replictl doctor -c {{ $labels.cluster }}` shows the nodes, the cause and the next step."
      - alert: ReplicanteVisibilityAtRisk
        expr: max by (cluster, code) (max_over_time(replicante_cluster_unexplained_findings{rank="visibility",severity!="note",code!="node_unreachable"}[2m])) > 0
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "The control plane may miss problems of cluster {{ $labels.cluster }} ({{ $labels.code }})."
          description: "`replictl doctor -c {{ $labels.cluster }}` shows the nodes, the cause and the next step."
      - alert: ReplicanteNodesUnreachable
        # Silent if other findings explain all unreachable nodes, as server_down does when a whole machine is gone.
        expr: >-
          sum by (cluster) (replicante_nodes{status="UNREACHABLE"}) > 0
          unless on (cluster) (replicante_cluster_findings{code="node_unreachable"} and on (cluster) replicante_cluster_unexplained_findings
          unless on (cluster) replicante_cluster_unexplained_findings{code="node_unreachable"})
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} nodes of {{ $labels.cluster }} are unreachable."
          description: "Runs count them as failed. `replictl node list --cluster {{ $labels.cluster }}` says why; `replictl node forget` removes nodes that are gone for good."

      - alert: ReplicanteRunLeftWritesDown
        # Silent if ReplicanteWritesDown has reported an outage.
        expr: >-
          sum(increase(replicante_runs_ended_with_writes_down_total[15m])) > 0
          unless max(max_over_time(replicante_cluster_writes_down_seconds[20m])) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: A run has ended while writes were down.
          description: "`replictl run list` shows the run, and `replictl cluster get CLUSTER` whether writes are back."
      - alert: ReplicanteRunNeedsAPerson
        expr: max by (for) (replicante_oldest_wait_seconds{for=~"approval|pause"}) > 3600 or max by (for) (replicante_oldest_wait_seconds{for="maintenance"}) > 600
        labels: {severity: ticket}
        annotations:
          summary: "A run has waited for {{ $value | humanizeDuration }} ({{ $labels.for }})."
          description: "`replictl run list` shows which. Other runs of its cluster wait for it."
      - alert: ReplicanteUnsettledActions
        expr: sum(replicante_unsettled_actions) > 0
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} actions may still be running although their ends are not known."
          description: Their nodes get nothing else to do. Look at the node, then use `replictl run resolve`.
      - alert: ReplicanteRunFailed
        expr: round(sum(increase(replicante_runs_ended_total{state="FAILED"}[1h]))) > 0
        labels: {severity: ticket}
        annotations:
          summary: "Runs that failed in the last hour: {{ $value }}."
          description: "`replictl run list --state FAILED` shows them, and `replictl run get RUN` why."
      - alert: ReplicanteRollbackFailed
        expr: sum(increase(replicante_rollbacks_total{state="FAILED"}[1h])) > 0
        labels: {severity: page}
        annotations:
          summary: A rollback failed.
          description: "Nodes are in a state that no playbook intended. `replictl run nodes RUN` shows which."
      - alert: ReplicanteScheduleRejected
        # increase() misses the first value of a new series, so series younger than an hour are matched separately.
        expr: >-
          sum by (reason) (increase(replicante_schedule_results_total{state="REJECTED"}[1h])) > 0
          or sum by (reason) (replicante_schedule_results_total{state="REJECTED"}
          unless replicante_schedule_results_total{state="REJECTED"} offset 1h) > 0
        labels: {severity: ticket}
        annotations:
          summary: "A schedule could not start its run ({{ $labels.reason }})."
          description: "`replictl schedule list` shows which."

      - alert: ReplicanteScheduleSkipped
        expr: >-
          sum by (reason) (increase(replicante_schedule_results_total{state="SKIPPED"}[1h])) > 0
          or sum by (reason) (replicante_schedule_results_total{state="SKIPPED"}
          unless replicante_schedule_results_total{state="SKIPPED"} offset 1h) > 0
        labels: {severity: ticket}
        annotations:
          summary: "A schedule skipped a start ({{ $labels.reason }})."
          description: "`replictl schedule list` shows which, and `replictl run list --state RUNNING,PAUSED` what it waited for."
