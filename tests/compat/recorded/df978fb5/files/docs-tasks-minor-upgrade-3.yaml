apiVersion: replicante.io/v1
kind: Campaign
metadata: {name: upgrade-redis}
spec:
  params: [{name: version, type: string, required: true}]
  stages:
    - name: staging
      targets: 'cluster.labels.engine == "redis" && cluster.labels.env == "staging"'
      at_once: "100%"
      run: {playbook: builtin.upgrade, params: {version: "${params.version}"}}
      wait_after: 24h
    - name: production
      approval: required            # by somebody else, with the role approver
      targets: 'cluster.labels.engine == "redis" && cluster.labels.env == "production"'
      order_by: cluster.labels.tier
      at_once: [1, 5, "10%"]        # one, then five, then a tenth of them at a time
      max_failures: 3               # the fourth failed cluster ends the campaign
      run: {playbook: builtin.upgrade, params: {version: "${params.version}"}}
