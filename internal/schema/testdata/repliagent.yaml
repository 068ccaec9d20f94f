node: {id: redis-1, cluster: orders, attributes: {zone: a, rack: 7}}
api: {listen: "127.0.0.1:16018", advertise: "http://127.0.0.1:16018", insecure: true, hosts: [playbooks.example.com]}
tls: {cert_file: /a.crt, key_file: /a.key, ca_file: /ca.crt, mode: optional}
replicas: ["https://core-1:16016"]
etcd: {endpoints: ["https://etcd-1:2379"], prefix: /replicante, lease_ttl: 10s, username: a, password_file: testdata/password, tls: {cert_file: /b.crt, key_file: /b.key, ca_file: /b-ca.crt}}
data_dir: /var/lib/replicante-agent
actions:
  restart-redis: {command: [/usr/local/sbin/restart-redis, --fast], effect: restart, timeout: 60s, user: redis}
  other: {command: [/bin/true], daemon: true, secrets: [admin]}
  set: {command: [/bin/echo, "${args.key}", "${args.size}"], args: {key: {choices: [a, b]}, size: {pattern: '[0-9]+'}}}
  inspect: {command: [/bin/true], read_only: true}
actions_dir: actions.d
secrets:
  admin: {file: /etc/replicante/admin.pw}
  ca: {credential: ca}
  root: {env: ROOT_PASSWORD}
output: {max_size: 1GiB, ttl: 12h}
probe: {command: [/usr/local/sbin/redis-info], interval: 5s, timeout: 10s, env: {A: b}, secrets: {PASSWORD: admin}}
datastore:
  driver: service
  address: 127.0.0.1:6379
  user: agent
  password: {file: /a.pw}
  tls: {ca_file: /ca.crt, cert_file: /a.crt, key_file: /a.key, verify: ca}
  sentinel: {address: 127.0.0.1:26379, name: orders, user: agent, password: {file: /b.pw}, unit: sentinel,
    container: {name: db, engine: podman}}
  sql: {user: agent, password: {file: /c.pw}, database: postgres, tls: {ca_file: /ca.crt, cert_file: /a.crt, key_file: /a.key, verify: ca}}
  renamed_commands: {CONFIG: cfg}
  options: {shard: a}
  watch_files: [/a.conf]
  log_file: /a.log
  show_log: true
  max_lag: 10s
  interval: 5s
  timeout: 5s
  unit: redis-server
  container: {name: db, engine: podman}
  packages: [redis-server]
  allow: [restart]
  replace: {hand_over: other, restart: other, upgrade: other, patch: other, reboot: other, own_server_only: true}
  before_stop: other
  after_start: other
log: {level: info, format: text}
---
node: {id: redis-1, cluster: orders}
api: {listen: none}
replicas: ["http://127.0.0.1:16016"]
datastore: {driver: redis, address: 127.0.0.1:6379, primary: in_place, accept: [manual_start]}
---
node: {id: db-1, cluster: orders}
api: {listen: none}
replicas: ["http://127.0.0.1:16016"]
datastore:
  driver: postgresql
  address: 127.0.0.1:5432
  primary: hand_over
  hand_over: {members: ["db-2:5432"], clients: find_primary, replication: {user: a}, never_primary: true}
---
node: {id: db-1, cluster: orders}
api: {listen: none}
replicas: ["http://127.0.0.1:16016"]
actions: {move: {command: [/move]}}
datastore:
  driver: mysql
  address: 127.0.0.1:3306
  primary: [hand_over, in_place]
  hand_over:
    members: ["db-2:3306"]
    leave: move
    arrive: move
    replication: {user: a, password: {file: /a.pw}, tls: {ca_file: /ca.crt, cert_file: /a.crt, key_file: /a.key, verify: ca}}
    admin: {socket: /a.sock, user: a, password: {credential: a}}
    option_file: /a.cnf
    accept: [events]
---
node: {id: search-1, cluster: search}
api: {listen: none}
replicas: ["http://127.0.0.1:16016"]
secrets: {admin: {file: /admin.pw}}
datastore: {driver: service, primary: elected}
health:
  interval: 10s
  timeout: 3s
  readings:
    api: {url: "https://127.0.0.1:8443/", headers: {Accept: a}, user: a, password: {file: /a.pw}, tls: {ca_file: /ca.crt, cert_file: /a.crt, key_file: /a.key, verify: ca}, any_code: true}
    jobs: {url: "http://127.0.0.1:8080/", token: {credential: jobs}}
    stats: {command: [storectl], env: {A: b}, secrets: {PASSWORD: admin}}
    pid: {file: /run/store.pid}
  status: api.code == 200
  unsafe_to_stop: size(jobs.json) > 0
  role: api.json.role
  shards: api.json.shards
  min_healthy_copies: 2
  start_id: pid.text
  store_id: api.json.name
  store_version: stats.fields.version
  attributes: {clients: int(stats.fields.clients)}
---
node: {id: a, cluster: b}
api: {listen: none}
replicas: ["http://127.0.0.1:16016"]
datastore:
  driver: redis
  address: db:6379
  container: {name: db, engine: podman, project: shop, service: db, files: [/a.yaml], directory: /a, env_files: [/a.env]}
  sentinel:
    address: db:26379
    container: {name: db, engine: podman, project: shop, service: db, files: [/a.yaml], directory: /a, env_files: [/a.env]}
