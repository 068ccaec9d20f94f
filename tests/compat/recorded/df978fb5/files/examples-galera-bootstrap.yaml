apiVersion: replicante.io/v1
kind: Playbook
metadata:
  name: galera-bootstrap
  labels: {example: "true", store: galera}
spec:
  description: After all nodes have stopped, start the cluster from the node with the last transaction.
  params:
    - {name: size, type: int, default: 3}                 # all nodes must report, because any may have the last transaction
  membership: {added: fail, removed: fail}
  stages:
    - name: inspect                                       # fails if a server runs or an agent does not answer
      batch: "100%"
      steps:
        - {name: stopped, action: is-active, expect: 'result.exit_code != 0'}
        - {name: position, action: position, expect: 'result.exit_code == 0 && result.payload.seqno >= 0', on_unknown: retry}
      health: none
    - name: bootstrap
      guard:
        check:
          all_seen: 'results.inspect.position.size() == params.size'
          all_down: 'nodes.all(n, n.status == "UNAVAILABLE")'
          one_history: 'nodes.all(n, results.inspect.position[n.id].payload.uuid == results.inspect.position[nodes[0].id].payload.uuid)'
        timeout: 1m
      targets: 'nodes.all(n, results.inspect.position[n.id].payload.seqno <= results.inspect.position[node.id].payload.seqno)'
      pick: 1
      steps:
        - {name: bootstrap, action: bootstrap, wait_for: 'node.status == "HEALTHY"'}
      health: none
    - name: join
      targets: '!(node.id in results.bootstrap.bootstrap)'
      steps:
        - {name: start, action: start-mariadb, wait_for: 'node.status == "HEALTHY"', timeout: 2h, lost_after: 1m, on_unknown: retry}
      health: none
