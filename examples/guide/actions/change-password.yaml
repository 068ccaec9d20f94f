actions:
  change-password: {command: [/usr/local/sbin/change-password], user: postgres, secrets: [app]}
secrets:
  app: {file: /etc/replicante/app.pw}
