# Works on the nodes of two zones, one zone after the other and half of the nodes at a time. When too many nodes fail the run pauses, so that an
# operator can look at the failures before it continues.
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: by-zone}
spec:
  description: Work on the nodes of zones a and b; pause when too many of them fail.
  concurrency: shared
  stages:
    - name: work
      targets: 'node.attributes.zone in ["a", "b"]'
      groups: {by: node.attributes.zone}
      batch: "50%"
      batch_pause: 1s
      max_failures: "10%"
      on_failure: pause
      steps:
        - {name: work, action: agent.replicante.io/test.loop, args: {count: 2, delay: 200ms}}
