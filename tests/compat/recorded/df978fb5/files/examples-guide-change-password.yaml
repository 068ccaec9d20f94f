apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: change-password}
spec:
  params:
    - {name: user, type: string, default: app}
  stages:
    - name: change
      targets: 'has(node.role) && node.role == "PRIMARY"'
      health: none
      steps:
        - name: change
          action: change-password
          args: {user: "${params.user}", password: "${secret('app')}"}
