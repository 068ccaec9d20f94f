# Upgrades one cluster of a primary and its replicas. The primary is the last: a replica takes its place first, so no write is lost.
apiVersion: replicante.io/v1
kind: Playbook
metadata:
  name: redis-upgrade
  labels: {example: "true", store: redis}
spec:
  description: Install a version of Redis and restart all servers, the primary last and after a failover.
  params:
    - {name: version, type: string, required: true}
  stages:
    - name: upgrade
      order_by: 'node.role == "PRIMARY"'
      steps:
        - name: install                                   # fails before any harm if the version is missing
          action: install-redis
          args: {version: "${params.version}"}
        - name: failover                                  # ends once this server is a replica
          when: 'has(node.role) && node.role == "PRIMARY"'
          action: failover-redis
          args:
            peers: '${nodes.filter(n, n.id != node.id).map(n, n.store_id).join(" ")}'
          timeout: 2m
          retry: {attempts: 3, backoff: 2s}
          on_unknown: retry                               # it is safe to repeat
        - name: restart
          action: restart-redis
          timeout: 2m
          wait_for: restart
      health:
        check:
          up: node.status == "HEALTHY"
          version: node.store_version == params.version
          one_primary: nodes.exists_one(n, has(n.role) && n.role == "PRIMARY")
        interval: 1s
        settle: 1s                                        # short, for the demonstration
