# Runs builtin.restart in all Redis clusters: staging first, then production.
apiVersion: replicante.io/v1
kind: Campaign
metadata:
  name: restart-redis
  labels: {example: "true", store: redis}
spec:
  description: Restart Redis everywhere, staging first.
  stages:
    - name: staging
      targets: 'cluster.labels.engine == "redis" && cluster.labels.env == "staging"'
      at_once: "100%"
      run: {playbook: builtin.restart}
      wait_after: 1s                                      # for real clusters: 24h, and approval: required in the next stage
    - name: production
      targets: 'cluster.labels.engine == "redis" && cluster.labels.env == "production"'
      order_by: '-int(cluster.labels.tier)'               # tier 1 is the last
      at_once: [1, 3]                                     # one alone, then three at a time
      max_failures: 1
      run: {playbook: builtin.restart}
