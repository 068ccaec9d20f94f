actions:
  set-parameter: {command: [/usr/local/sbin/set-parameter, /etc/postgresql/15/main/postgresql.conf]}
  restore-config: {command: [/usr/local/sbin/restore-config, /etc/postgresql/15/main/postgresql.conf]}
  check-config: {command: [/usr/lib/postgresql/15/bin/postgres, -D, /etc/postgresql/15/main, -C, port], user: postgres}
