# /etc/replicante/repliagent.yaml on the machine of one node. It needs no access to etcd: the replicas keep its node registered.
node:
  id: redis-1
  cluster: orders
  attributes: {zone: a}                         # any mapping; expressions see it as node.attributes
api:
  listen: none                                  # no open port: the agent gets its work through its connection to a replica
# List several replicas. The agent discovers the others, but forgets them when it restarts.
replicas: [https://core-1.example:16016, https://core-2.example:16016, https://core-3.example:16016]
tls:                                            # repliagent join makes these files, and the agent renews them
  cert_file: /var/lib/replicante-agent/tls/node.crt
  key_file: /var/lib/replicante-agent/tls/node.key
  ca_file: /var/lib/replicante-agent/tls/ca.crt
actions:                                        # the commands that this agent may run, in addition to those in actions.d
  restart-redis: {command: [/usr/bin/systemctl, restart, redis-server], effect: restart, timeout: 60s}
  save: {command: [/usr/bin/redis-cli, save], timeout: 10m, user: redis}
secrets:                                        # playbooks refer to these as ${secret('admin')}; the values never leave this machine
  admin: {file: /etc/replicante/admin.pw}                       # chmod 600
probe: {command: [/usr/local/sbin/redis-probe], interval: 5s}   # prints {"status": "HEALTHY", "role": "PRIMARY", …}
