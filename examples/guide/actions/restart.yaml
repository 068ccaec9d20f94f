actions:
  restart: {command: [/usr/bin/systemctl, restart, postgresql@15-main], effect: restart}
probe: {command: [runuser, -u, postgres, --, /usr/share/doc/replicante/examples/probes/postgresql-probe]}
