actions:
  install-version: {command: [/usr/local/sbin/install-version, postgresql-15], effect: restart}
  restart: {command: [/usr/bin/systemctl, restart, postgresql@15-main], effect: restart}
