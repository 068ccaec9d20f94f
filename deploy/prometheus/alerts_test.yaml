# promtool test rules alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 30s
tests:
  - name: nobody leads, and then somebody does
    interval: 30s
    input_series:
      - {series: 'replicante_leading{instance="core-1"}', values: '1x4 0x10 1x20'}
      - {series: 'replicante_leading{instance="core-2"}', values: '0x40'}
    alert_rule_test:
      - {eval_time: 2m, alertname: ReplicanteNoLeader}
      - eval_time: 5m
        alertname: ReplicanteNoLeader
        exp_alerts:
          - exp_labels: {severity: page}
            exp_annotations:
              summary: No replicore process leads, so no run continues.
              description: See which replicore processes are up and what they log, and whether etcd and the store answer. `replictl leader` asks them.
      - {eval_time: 10m, alertname: ReplicanteNoLeader}
      - {eval_time: 10m, alertname: ReplicanteTwoLeaders}

  - name: no replica is up
    interval: 30s
    input_series: []
    alert_rule_test:
      - eval_time: 2m
        alertname: ReplicanteNoLeader
        exp_alerts:
          - exp_labels: {severity: page}
            exp_annotations:
              summary: No replicore process leads, so no run continues.
              description: See which replicore processes are up and what they log, and whether etcd and the store answer. `replictl leader` asks them.

  - name: etcd fills up, and is full
    interval: 1m
    input_series:
      - {series: 'etcd_mvcc_db_total_size_in_bytes{instance="etcd-1"}', values: '50x10 80x40'}
      - {series: 'etcd_server_quota_backend_bytes{instance="etcd-1"}', values: '100x50'}
      - {series: 'replicante_etcd_errors_total{instance="core-1",call="LeaseGrant",code="ResourceExhausted"}', values: '0x30 0+5x20'}
    alert_rule_test:
      - {eval_time: 9m, alertname: ReplicanteEtcdFillsUp}
      - {eval_time: 25m, alertname: ReplicanteEtcdIsFull}
      - eval_time: 25m
        alertname: ReplicanteEtcdFillsUp
        exp_alerts:
          - exp_labels: {severity: ticket, instance: etcd-1}
            exp_annotations:
              summary: The database of etcd on etcd-1 has reached 80% of its quota.
              description: At 100 % etcd refuses writes. See "etcd is full" in docs/troubleshooting/control-plane.md.
      - eval_time: 35m
        alertname: ReplicanteEtcdIsFull
        exp_alerts:
          - exp_labels: {severity: page}
            exp_annotations:
              summary: etcd refuses writes, so nobody can be elected and no node can register.
              description: Its database has reached its quota. See "etcd is full" in docs/troubleshooting/control-plane.md.

  - name: the certificate of a member of etcd expires, and one of a replica does not
    interval: 1h
    input_series:
      - {series: 'replicante_cert_expiry_seconds{instance="core-1",certificate="https://etcd-1.example:2379"}', values: '2595600-3600x10'}
      - {series: 'replicante_cert_expiry_seconds{instance="core-1",certificate="/var/lib/replicante/tls/core-1.crt"}', values: '600000x10'}
    alert_rule_test:
      - {eval_time: 1h, alertname: ReplicanteEtcdCertificateExpires}
      - eval_time: 2h
        alertname: ReplicanteEtcdCertificateExpires
        exp_alerts:
          - exp_labels: {severity: ticket, certificate: "https://etcd-1.example:2379"}
            exp_annotations:
              summary: The certificate of etcd at https://etcd-1.example:2379 expires in 29d 23h 0m 0s.
              description: Nobody renews it by itself. When the certificates of etcd expire, nobody can lead. See "Renew the certificates of etcd" in security/certificates.md.

  - name: the issuing certificate is due on all replicore processes, and the root is not
    interval: 1m
    input_series:
      - {series: 'replicante_ca_expires_soon{instance="core-1",certificate="issuer"}', values: '0x5 1x5'}
      - {series: 'replicante_ca_expires_soon{instance="core-2",certificate="issuer"}', values: '0x5 1x5'}
      - {series: 'replicante_ca_expires_soon{instance="core-1",certificate="root"}', values: '0x11'}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="ReplicanteAuthorityExpires"})', eval_time: 4m}
      - expr: 'count by (certificate) (ALERTS{alertname="ReplicanteAuthorityExpires", alertstate="firing"})'
        eval_time: 10m
        exp_samples: [{labels: '{certificate="issuer"}', value: 1}]

  - name: a hook does not take messages, and one gave some up
    interval: 1m
    input_series:
      - {series: 'replicante_notify_lag_seconds{instance="core-1",hook="chat"}', values: '0x5 0+60x60'}
      - {series: 'replicante_notify_lag_seconds{instance="core-1",hook="pager"}', values: '0x60'}
      - {series: 'replicante_notify_undelivered{instance="core-1",hook="chat"}', values: '0x60'}
      - {series: 'replicante_notify_undelivered{instance="core-1",hook="pager"}', values: '0x60'}
      - {series: 'replicante_notify_undelivered{instance="core-1",hook="bus"}', values: '0x10 1x50'}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="ReplicanteHookFails", alertstate="firing"})', eval_time: 9m}
      - expr: 'count by (hook) (ALERTS{alertname="ReplicanteHookFails", alertstate="firing"})'
        eval_time: 40m
        exp_samples: [{labels: '{hook="bus"}', value: 1}, {labels: '{hook="chat"}', value: 1}]

  - name: a schedule is rejected for the first time, and an hour later no longer
    interval: 1m
    input_series:
      - {series: 'replicante_schedule_results_total{instance="core-1",state="STARTED",reason=""}', values: '7x200'}
      - {series: 'replicante_schedule_results_total{instance="core-1",state="REJECTED",reason="not_found"}', values: '_x10 1x190'}
      - {series: 'replicante_schedule_results_total{instance="core-1",state="SKIPPED",reason="running"}', values: '_x10 1x190'}
    alert_rule_test:
      - {eval_time: 9m, alertname: ReplicanteScheduleRejected}
      - eval_time: 12m
        alertname: ReplicanteScheduleRejected
        exp_alerts:
          - exp_labels: {severity: ticket, reason: not_found}
            exp_annotations:
              summary: A schedule could not start its run (not_found).
              description: "`replictl schedule list` shows which."
      - {eval_time: 80m, alertname: ReplicanteScheduleRejected}
      - {eval_time: 9m, alertname: ReplicanteScheduleSkipped}
      - eval_time: 12m
        alertname: ReplicanteScheduleSkipped
        exp_alerts:
          - exp_labels: {severity: ticket, reason: running}
            exp_annotations:
              summary: A schedule skipped a start (running).
              description: "`replictl schedule list` shows which, and `replictl run list --state RUNNING,PAUSED` what it waited for."

  - name: a run fails and its rollback too
    interval: 1m
    input_series:
      - {series: 'replicante_runs_ended_total{instance="core-1",state="FAILED"}', values: '0x10 1x100'}
      - {series: 'replicante_runs_ended_total{instance="core-1",state="DONE"}', values: '0+1x100'}
      - {series: 'replicante_rollbacks_total{instance="core-1",state="FAILED"}', values: '0x10 1x100'}
      - {series: 'replicante_rollbacks_total{instance="core-1",state="CANCELLED"}', values: '0x5 1x100'}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname=~"ReplicanteR.*Failed", alertstate="firing"})', eval_time: 9m}
      - {expr: 'count(ALERTS{alertname=~"ReplicanteR.*Failed", alertstate="firing"})', eval_time: 15m, exp_samples: [{labels: '{}', value: 2}]}
      - {expr: 'count(ALERTS{alertname=~"ReplicanteR.*Failed", alertstate="firing"})', eval_time: 90m}

  - name: three runs fail, which Prometheus extrapolates to a little more
    interval: 1m
    input_series:
      - {series: 'replicante_runs_ended_total{instance="core-1",state="FAILED"}', values: '0x9 1x20 3x100'}
    alert_rule_test:
      - eval_time: 65m30s
        alertname: ReplicanteRunFailed
        exp_alerts:
          - exp_labels: {severity: ticket}
            exp_annotations:
              summary: "Runs that failed in the last hour: 3."
              description: "`replictl run list --state FAILED` shows them, and `replictl run get RUN` why."

  - name: the leader changes three times, and then once more
    interval: 1m
    input_series:
      - {series: 'replicante_takeovers_total{instance="core-1"}', values: '0x20 1 2 3x11 4x20'}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="ReplicanteLeadershipChangesOften"})', eval_time: 30m30s}
      - {expr: 'count(ALERTS{alertname="ReplicanteLeadershipChangesOften"})', eval_time: 35m, exp_samples: [{labels: '{}', value: 1}]}

  - name: what runs wait for
    interval: 1m
    input_series:
      - {series: 'replicante_oldest_wait_seconds{instance="core-1",for="window"}', values: '0+60x200'}
      - {series: 'replicante_oldest_wait_seconds{instance="core-1",for="approval"}', values: '0+60x200'}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="ReplicanteRunNeedsAPerson"})', eval_time: 59m}
      - {expr: 'ALERTS{alertname="ReplicanteRunNeedsAPerson"}', eval_time: 62m,
         exp_samples: [{labels: 'ALERTS{alertname="ReplicanteRunNeedsAPerson", alertstate="firing", for="approval", severity="ticket"}', value: 1}]}

  - name: a run cannot exit maintenance
    interval: 1m
    input_series:
      - {series: 'replicante_oldest_wait_seconds{instance="core-1",for="maintenance"}', values: '0+60x20'}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="ReplicanteRunNeedsAPerson"})', eval_time: 9m}
      - {expr: 'count(ALERTS{alertname="ReplicanteRunNeedsAPerson"})', eval_time: 12m, exp_samples: [{labels: '{}', value: 1}]}

  - name: each of the others
    interval: 1m
    input_series:
      - {series: 'replicante_leading{instance="core-1"}', values: '1x100'}
      - {series: 'replicante_leading{instance="core-2"}', values: '1x100'}
      - {series: 'replicante_takeovers_total{instance="core-1"}', values: '0+1x100'}
      - {series: 'replicante_store_unavailable{instance="core-2"}', values: '1x100'}
      - {series: 'replicante_commits_total{instance="core-1",result="ok"}', values: '0+100x100'}
      - {series: 'replicante_commits_total{instance="core-1",result="unavailable"}', values: '0+1x100'}
      - {series: 'replicante_commit_seconds_bucket{instance="core-1",le="1"}', values: '0+1x100'}
      - {series: 'replicante_commit_seconds_bucket{instance="core-1",le="2.5"}', values: '0+100x100'}
      - {series: 'replicante_commit_seconds_bucket{instance="core-1",le="+Inf"}', values: '0+100x100'}
      - {series: 'replicante_etcd_errors_total{instance="core-1",call="Range",code="Unavailable"}', values: '0+60x100'}
      - {series: 'replicante_mailbox_inputs{instance="core-1"}', values: '4000x100'}
      - {series: 'replicante_dispatcher_queue{instance="core-1"}', values: '2000x100'}
      - {series: 'replicante_cut_off{instance="core-2"}', values: '1x100'}
      - {series: 'replicante_agent_connections{instance="core-1"}', values: '850x100'}
      - {series: 'replicante_agent_connections_max{instance="core-1"}', values: '1000x100'}
      - {series: 'replicante_cert_expiry_seconds{instance="core-1",certificate="core-1.crt"}', values: '200000-1000x100'}
      - {series: 'replicante_cert_expiry_seconds{instance="core-1",certificate="ca.crt"}', values: '20000000x100'}
      - {series: 'replicante_nodes{instance="core-1",cluster="orders",status="UNREACHABLE"}', values: '1x100'}
      - {series: 'replicante_nodes{instance="core-1",cluster="users",status="UNREACHABLE"}', values: '0x100'}
      - {series: 'replicante_unsettled_actions{instance="core-1"}', values: '1x100'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - {labels: '{alertname="ReplicanteTwoLeaders"}', value: 1}
          - {labels: '{alertname="ReplicanteLeadershipChangesOften"}', value: 1}
          - {labels: '{alertname="ReplicanteStoreUnavailable"}', value: 1}
          - {labels: '{alertname="ReplicanteCommitsFail"}', value: 1}
          - {labels: '{alertname="ReplicanteCommitsAreSlow"}', value: 1}
          - {labels: '{alertname="ReplicanteEtcdFails"}', value: 1}
          - {labels: '{alertname="ReplicanteQueuesGrow"}', value: 1}
          - {labels: '{alertname="ReplicanteReplicaCutOff"}', value: 1}
          - {labels: '{alertname="ReplicanteReplicaFillsUp"}', value: 1}
          - {labels: '{alertname="ReplicanteCertificateExpires"}', value: 1}
          - {labels: '{alertname="ReplicanteNodesUnreachable"}', value: 1}
          - {labels: '{alertname="ReplicanteUnsettledActions"}', value: 1}

  - name: an installation that works has no alerts
    interval: 1m
    input_series:
      - {series: 'replicante_leading{instance="core-1"}', values: '1x100'}
      - {series: 'replicante_takeovers_total{instance="core-1"}', values: '1x100'}
      - {series: 'replicante_store_unavailable{instance="core-1"}', values: '0x100'}
      - {series: 'replicante_commits_total{instance="core-1",result="ok"}', values: '0+100x100'}
      - {series: 'replicante_commits_total{instance="core-1",result="unavailable"}', values: '0x100'}
      - {series: 'replicante_commit_seconds_bucket{instance="core-1",le="0.01"}', values: '0+100x100'}
      - {series: 'replicante_commit_seconds_bucket{instance="core-1",le="+Inf"}', values: '0+100x100'}
      - {series: 'replicante_mailbox_inputs{instance="core-1"}', values: '3x100'}
      - {series: 'replicante_dispatcher_queue{instance="core-1"}', values: '0x100'}
      - {series: 'replicante_cut_off{instance="core-1"}', values: '0x88 1 0x10'}
      - {series: 'replicante_agent_connections{instance="core-1"}', values: '500x100'}
      - {series: 'replicante_agent_connections_max{instance="core-1"}', values: '1000x100'}
      - {series: 'replicante_cert_expiry_seconds{instance="core-1",certificate="core-1.crt"}', values: '500000x100'}
      - {series: 'replicante_nodes{instance="core-1",cluster="orders",status="HEALTHY"}', values: '5x100'}
      - {series: 'replicante_nodes{instance="core-1",cluster="orders",status="UNREACHABLE"}', values: '0x100'}
      - {series: 'replicante_unsettled_actions{instance="core-1"}', values: '0x100'}
      - {series: 'replicante_runs_ended_total{instance="core-1",state="FAILED"}', values: '2x100'}
      - {series: 'replicante_oldest_wait_seconds{instance="core-1",for="queue"}', values: '0+60x100'}
    promql_expr_test:
      - {expr: count(ALERTS), eval_time: 90m}

  - name: writes are down, and the run ends
    interval: 1m
    input_series:
      - {series: 'replicante_writes_down_seconds{instance="core-1",cluster="orders"}', values: '0 0 20 80 0x30'}
      - {series: 'replicante_runs_ended_with_writes_down_total{instance="core-1"}', values: '0x3 1x30'}
    alert_rule_test:
      - {eval_time: 1m, alertname: ReplicanteWritesDown}
      - eval_time: 2m
        alertname: ReplicanteWritesDown
        exp_alerts:
          - exp_labels: {severity: page, cluster: orders}
            exp_annotations:
              summary: A shard of cluster orders takes no writes.
              description: "`replictl doctor -c orders` shows the shard, the cause and the next step."
      - {eval_time: 3m, alertname: ReplicanteRunLeftWritesDown}
      - eval_time: 5m
        alertname: ReplicanteRunLeftWritesDown
        exp_alerts:
          - exp_labels: {severity: page}
            exp_annotations:
              summary: A run has ended while writes were down.
              description: "`replictl run list` shows the run, and `replictl cluster get CLUSTER` whether writes are back."

  - name: the machine of a primary is gone and a run ends meanwhile, which is one alert until writes are back
    interval: 30s
    input_series:
      - {series: 'replicante_leading{instance="core-1"}', values: '1x200'}
      - {series: 'replicante_cluster_writes_down_seconds{instance="core-1",cluster="orders"}', values: '0 0 20+30x39 0x60'}
      - {series: 'replicante_cluster_unexplained_findings{instance="core-1",cluster="orders",code="server_down",rank="redundancy",severity="error"}', values: '_ 1 stale'}
      - {series: 'replicante_cluster_unexplained_findings{instance="core-1",cluster="orders",code="server_down",rank="writes",severity="error"}', values: '_ _ 1x39 stale'}
      - {series: 'replicante_cluster_findings{instance="core-1",cluster="orders",code="node_unreachable",severity="error"}', values: '_ 1x40 stale'}
      - {series: 'replicante_nodes{instance="core-1",cluster="orders",status="UNREACHABLE"}', values: '0 1x40 0x60'}
      - {series: 'replicante_runs_ended_with_writes_down_total{instance="core-1"}', values: '0x20 1x80'}
    promql_expr_test:
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 30s
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - {labels: '{alertname="ReplicanteWritesDown",cluster="orders"}', value: 1}
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="ReplicanteWritesDown",cluster="orders"}', value: 1}
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 21m

  - name: an agent is gone alone, and another with its machine
    interval: 30s
    input_series:
      - {series: 'replicante_leading{instance="core-1"}', values: '1x200'}
      - {series: 'replicante_cluster_unexplained_findings{instance="core-1",cluster="orders",code="node_unreachable",rank="visibility",severity="error"}', values: '1x200'}
      - {series: 'replicante_cluster_unexplained_findings{instance="core-1",cluster="users",code="server_down",rank="redundancy",severity="error"}', values: '1x200'}
      - {series: 'replicante_cluster_findings{instance="core-1",cluster="orders",code="node_unreachable",severity="error"}', values: '1x200'}
      - {series: 'replicante_nodes{instance="core-1",cluster="orders",status="UNREACHABLE"}', values: '1x200'}
      - {series: 'replicante_cluster_findings{instance="core-1",cluster="users",code="node_unreachable",severity="error"}', values: '1x200'}
      - {series: 'replicante_nodes{instance="core-1",cluster="users",status="UNREACHABLE"}', values: '1x200'}
    promql_expr_test:
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - {labels: '{alertname="ReplicanteNodesUnreachable",cluster="orders"}', value: 1}
          - {labels: '{alertname="ReplicanteRedundancyAtRisk",cluster="users"}', value: 1}

  - name: each rank has its alert, and notes and passing findings have none
    interval: 30s
    input_series:
      - {series: 'replicante_leading{instance="core-1"}', values: '1x200'}
      - {series: 'replicante_cluster_unexplained_findings{instance="core-1",cluster="a",code="shard_split",rank="writes",severity="error"}', values: '1x200'}
      - {series: 'replicante_cluster_unexplained_findings{instance="core-1",cluster="b",code="no_failover",rank="redundancy",severity="warning"}', values: '1x200'}
      - {series: 'replicante_cluster_unexplained_findings{instance="core-1",cluster="c",code="bad_start",rank="restart",severity="error"}', values: '1x200'}
      - {series: 'replicante_cluster_unexplained_findings{instance="core-1",cluster="d",code="member_without_agent",rank="visibility",severity="warning"}', values: '1x200'}
      - {series: 'replicante_cluster_unexplained_findings{instance="core-1",cluster="e",code="restart_caveat",rank="restart",severity="note"}', values: '1x200'}
      - {series: 'replicante_cluster_unexplained_findings{instance="core-1",cluster="e",code="several_datastores",rank="visibility",severity="note"}', values: '1x200'}
      - {series: 'replicante_cluster_unexplained_findings{instance="core-1",cluster="e",code="node_unhealthy",rank="redundancy",severity="warning"}', values: '1x3 stale'}
    promql_expr_test:
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="ReplicanteShardSplit",cluster="a"}', value: 1}
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="ReplicanteShardSplit",cluster="a"}', value: 1}
          - {labels: '{alertname="ReplicanteRedundancyAtRisk",cluster="b"}', value: 1}
          - {labels: '{alertname="ReplicanteRestartAtRisk",cluster="c"}', value: 1}
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 61m
        exp_samples:
          - {labels: '{alertname="ReplicanteShardSplit",cluster="a"}', value: 1}
          - {labels: '{alertname="ReplicanteRedundancyAtRisk",cluster="b"}', value: 1}
          - {labels: '{alertname="ReplicanteRestartAtRisk",cluster="c"}', value: 1}
          - {labels: '{alertname="ReplicanteVisibilityAtRisk",cluster="d"}', value: 1}
    alert_rule_test:
      - eval_time: 61m
        alertname: ReplicanteShardSplit
        exp_alerts:
          - exp_labels: {severity: page, cluster: a}
            exp_annotations:
              summary: A shard of cluster a takes writes on several sides.
              description: "`replictl doctor -c a` shows the sides and the next step."
      - eval_time: 61m
        alertname: ReplicanteRestartAtRisk
        exp_alerts:
          - exp_labels: {severity: ticket, cluster: c, code: bad_start}
            exp_annotations:
              summary: The next restart in cluster c may wait, fail or do harm (bad_start).
              description: "`replictl doctor -c c` shows the nodes, the cause and the next step."

  - name: a change of leader ends no alert, and the repair does
    interval: 30s
    input_series:
      - {series: 'replicante_leading{instance="core-1"}', values: '1x200'}
      - {series: 'replicante_cluster_writes_down_seconds{instance="core-1",cluster="orders"}', values: '20+30x19 stale'}
      - {series: 'replicante_cluster_writes_down_seconds{instance="core-2",cluster="orders"}', values: '_x22 700+30x17 0x20'}
      - {series: 'replicante_cluster_unexplained_findings{instance="core-1",cluster="users",code="bad_start",rank="restart",severity="error"}', values: '1x19 stale'}
      - {series: 'replicante_cluster_unexplained_findings{instance="core-2",cluster="users",code="bad_start",rank="restart",severity="error"}', values: '_x22 1x17 stale'}
    promql_expr_test:
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 10m30s
        exp_samples:
          - {labels: '{alertname="ReplicanteWritesDown",cluster="orders"}', value: 1}
          - {labels: '{alertname="ReplicanteRestartAtRisk",cluster="users"}', value: 1}
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 11m30s
        exp_samples:
          - {labels: '{alertname="ReplicanteWritesDown",cluster="orders"}', value: 1}
          - {labels: '{alertname="ReplicanteRestartAtRisk",cluster="users"}', value: 1}
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 23m
