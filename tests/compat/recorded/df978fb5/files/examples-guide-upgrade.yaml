apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: upgrade}
spec:
  params:
    - {name: version, type: string, required: true}
  stages:
    - name: canary
      targets: 'has(node.role) && node.role == "SECONDARY"'
      pick: 1
      steps: &upgrade                 # a YAML anchor: the next stage has the same steps
        - name: install
          action: install-version
          args: {version: "${params.version}"}
          retry: {attempts: 2, backoff: 5s}
        - {name: restart, action: agent.replicante.io/restart}
      health:
        check: &upgraded
          up: 'node.status == "HEALTHY"'
          version: 'node.store_version == params.version'
        settle: 30s                   # how long the canary must stay healthy
        timeout: 10m                  # must be longer than settle
    - name: others
      targets: '!(node.id in results.canary.install)'
      order_by: 'node.role == "PRIMARY"'
      steps: *upgrade
      health:
        check: *upgraded
        timeout: 10m
