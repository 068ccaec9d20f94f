# Upgrades a sharded MongoDB to another release series. The manual's page datastores/sharded-mongodb.md explains the labels.
apiVersion: replicante.io/v1
kind: Campaign
metadata: {name: upgrade-sharded-mongodb}
spec:
  description: Upgrade the config servers, then one shard after the other, and then the routers.
  params:
    - {name: name, type: string, required: true, description: The value of the clusters' label mongodb.}
    - {name: from, type: string, required: true, description: "The present release series, such as 7.0."}
    - {name: to, type: string, required: true, description: "The target series, such as 8.0, or one of its versions."}
  stages:
    - name: config_servers
      targets: 'cluster.labels.mongodb == params.name && cluster.labels.part == "config"'
      run: &upgrade {playbook: builtin.upgrade-series, params: {from: "${params.from}", to: "${params.to}"}}
    - name: shards
      targets: 'cluster.labels.mongodb == params.name && cluster.labels.part == "shard"'
      run: *upgrade
    - name: routers
      targets: 'cluster.labels.mongodb == params.name && cluster.labels.part == "router"'
      run: *upgrade
