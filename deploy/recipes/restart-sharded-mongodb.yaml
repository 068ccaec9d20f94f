# Restarts a sharded MongoDB. The manual's page datastores/sharded-mongodb.md explains the labels.
apiVersion: replicante.io/v1
kind: Campaign
metadata: {name: restart-sharded-mongodb}
spec:
  description: Restart the config servers, then one shard after the other, and then the routers.
  params:
    - {name: name, type: string, required: true, description: The value of the clusters' label mongodb.}
  stages:
    - name: config_servers
      targets: 'cluster.labels.mongodb == params.name && cluster.labels.part == "config"'
      run: {playbook: builtin.restart}
    - name: shards
      targets: 'cluster.labels.mongodb == params.name && cluster.labels.part == "shard"'
      run: {playbook: builtin.restart}
    - name: routers
      targets: 'cluster.labels.mongodb == params.name && cluster.labels.part == "router"'
      run: {playbook: builtin.restart}
