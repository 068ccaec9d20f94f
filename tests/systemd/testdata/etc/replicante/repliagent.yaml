node: {id: r1, cluster: redis}
api: {listen: none}
replicas: ["http://127.0.0.1:16016"]
actions:
  restart: {command: [systemctl, restart, redis-server], timeout: 60s}
  payload: {command: [runuser, -u, redis, --, sh, -c, 'echo "{\"user\": \"$(id -un)\"}" >"$REPLICANTE_OUTPUT"']}
  upgrade: {command: [apt-get, install, -y, /srv/tool-2.deb], timeout: 60s}
  kernel: {command: [sh, -c, 'apt-get install -y /srv/linux-image-*.deb'], timeout: 5m}
  slow: {command: [sh, -c, 'echo start >>/srv/starts; sleep 6']}
  # This action starts a process that escapes from the action's process tree, session and environment.
  escape: {command: [sh, -c, '(setsid setsid env -i sh -c "sleep 6; touch /srv/escaped" &); sleep 60'], timeout: 2s}
probe: {command: [sh, -c, 'redis-cli ping >/dev/null && echo "{\"status\": \"HEALTHY\"}"'], interval: 1s}
