actions:
  install-version: {command: [/usr/local/sbin/install-version, postgresql-15], effect: restart}
