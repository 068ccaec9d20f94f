# Replaces a member whose disk is lost: removes it from the cluster, and has it join again with an empty disk. The others must be healthy:
# with one member removed, the cluster survives the failure of none.
apiVersion: replicante.io/v1
kind: Playbook
metadata:
  name: etcd-replace-member
  version: 1.0.0
  labels: {example: "true", store: etcd}
spec:
  description: Replace a member that has lost its data.
  params:
    - {name: member, type: string, required: true}        # the id of its node, which is its name in etcd
  stages:
    - name: replace
      targets: node.id == params.member
      steps:
        - name: remove
          action: remove-member
          args: &peers
            peers: '${nodes.filter(n, n.id != params.member).map(n, n.attributes.client_url).join(",")}'
          timeout: 1m
          retry: {attempts: 3, backoff: 2s}
          on_unknown: retry                               # it is safe to repeat
        - name: join
          action: join-cluster
          args: *peers
          timeout: 5m
          retry: {attempts: 3, backoff: 2s}
          on_unknown: retry
      health:
        check:
          up: node.status == "HEALTHY"
          caught_up: node.shards.all(s, s.lag.value <= 100)
        timeout: 5m
