# Replaces a member that has lost its disk: removes the member from the cluster, and adds it again without data.
# The other members must be healthy. With one of three members removed, the cluster cannot survive another failure.
apiVersion: replicante.io/v1
kind: Playbook
metadata:
  name: etcd-replace-member
  version: 1.0.0
  labels: {example: "true", store: etcd}
spec:
  description: Replace a member that has lost its data.
  params:
    - {name: member, type: string, required: true}        # the node ID, which is also the member's name in etcd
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
      health: {timeout: 5m}                               # the driver reports HEALTHY once the member has caught up
