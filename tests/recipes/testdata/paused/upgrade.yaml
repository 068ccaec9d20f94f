apiVersion: replicante.io/v1
kind: Playbook
metadata:
  name: patroni-upgrade
  labels: {example: "true", store: patroni}
spec:
  description: Install a minor version of PostgreSQL member by member, the leader last, with Patroni in maintenance mode.
  params:
    - {name: max_lag, type: int, default: 1048576}        # bytes
    - {name: version, type: string, required: true}       # such as 15.8
    - {name: reinstall, type: bool, default: false}       # install even on members that already run this version
  membership: {grace: 2m}                                 # a drill repairs the dead leader only after Patroni's ttl of 30s
  maintenance:
    enter:
      pick: 1
      steps: [{name: pause, action: pause-failover, wait_for: 'nodes.all(n, n.attributes.paused)', timeout: 1m}]
    exit:
      pick: 1
      steps: [{name: resume, action: resume-failover, wait_for: 'nodes.all(n, !n.attributes.paused)', timeout: 1m}]
  stages:
    - name: upgrade
      targets: 'params.reinstall || node.store_version != params.version'
      allow_empty: true
      guard: 'nodes.exists(n, n.status == "HEALTHY" && n.attributes.sync)'
      order_by: 'node.role == "PRIMARY"'
      steps:
        - {name: install, action: install-postgresql, args: {version: "${params.version}"}, timeout: 30m, lost_after: 1m, on_unknown: retry}
        - name: switchover
          action: switchover
          when: 'has(node.role) && node.role == "PRIMARY"'
          args: {candidate: '${nodes.filter(n, n.status == "HEALTHY" && n.attributes.sync)[0].store_id}'}
          # patronictl exits with 0 even after a failure. If patronictl times out, the next step checks the result.
          expect: 'result.exit_code == 0 && (result.stdout.contains("Successfully switched over") || result.stdout.contains("status unknown"))'
          retry: {attempts: 3}
        - name: demoted
          when: 'node.id in results.upgrade.switchover && results.upgrade.switchover[node.id].state == "DONE"'
          wait_for: 'node.status == "HEALTHY" && node.role == "SECONDARY"'
          timeout: 5m
        - name: restart
          action: restart-postgresql
          expect: 'result.exit_code == 0 && result.stdout.contains("Success: restart")'
          retry: {attempts: 5, backoff: 2s}               # Patroni refuses while it is busy with the member
          on_unknown: retry
          lost_after: 1m
          wait_for: restart
      health:
        timeout: 10m
        interval: 1s
        settle: 1s
        check:
          up: 'nodes.all(n, n.status == "HEALTHY")'
          one_primary: 'nodes.exists_one(n, n.role == "PRIMARY")'
          sync: 'nodes.exists(n, n.attributes.sync)'
          caught_up: 'node.shards.all(s, s.lag.value <= params.max_lag)'
          version: 'node.store_version == params.version'
