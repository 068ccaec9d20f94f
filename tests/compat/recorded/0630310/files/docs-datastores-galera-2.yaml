apiVersion: replicante.io/v1
kind: Playbook
metadata:
  name: galera-rolling-restart
  labels: {example: "true", store: galera}
spec:
  description: Restart the nodes one by one, the one with the most clients last.
  params:
    - {name: max_lag, type: int, default: 16}             # writesets that a node has yet to apply
  stages:
    - name: restart
      order_by: 'has(node.attributes.clients) ? node.attributes.clients : 0'
      steps:
        - {name: restart, action: restart-mariadb, wait_for: restart, timeout: 2h, lost_after: 1m}      # a state transfer can take hours
      health:
        check:
          synced: 'nodes.all(n, n.status == "HEALTHY")'   # the donor, too
          one_cluster: 'node.attributes.cluster_size >= nodes.size()'
          caught_up: 'node.shards.all(s, s.lag.value <= params.max_lag)'
        timeout: 30m
        interval: 1s
        settle: 1s
