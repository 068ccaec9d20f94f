name: core-1
api: {listen: "127.0.0.1:16016", advertise: "http://127.0.0.1:16016", insecure: true, hosts: [playbooks.example.com]}
tls: {cert_file: /a.crt, key_file: /a.key, ca_file: /ca.crt, mode: optional}
ca: {cert_file: /issuing.crt, key_file: /issuing.key}
metrics: {listen: "127.0.0.1:16017"}
etcd: {endpoints: ["https://etcd-1:2379"], prefix: /replicante, lease_ttl: 5s, username: a, password_file: testdata/password, tls: {cert_file: /b.crt, key_file: /b.key, ca_file: /b-ca.crt}}
store: {url: "mongodb://db-1/?replicaSet=rs0&tls=true", database: replicante, tls: {cert_file: /c.crt, key_file: /c.key, ca_file: /c-ca.crt}}
auth:
  bindings: [{user: alice, role: admin, clusters: [orders], playbooks: [restart]}, {group: dba, role: viewer}, {token: ci, role: operator}]
  oidc: {issuer: "https://login.example.org", client_id: playbooks, client_secret_file: /etc/replicante/oidc, redirect_url: "https://playbooks.example.org/login/callback", scopes: [email], user_claim: email, groups_claim: groups}
  trusted_proxies: [10.1.2.0/24, "fd00::1"]
  jwt: {deploy: {issuer: "https://ci.example.org", audience: playbooks, claims: {project: infra}}}
notify:
  - {name: chat, format: slack, url_file: /etc/replicante/chat.url, ca_file: /d.crt, events: [run.finished, cluster.finding], min_rank: restart, clusters: [orders], addresses: [10.0.0.0/8], children: true}
  - {name: bus, format: cloudevents, url_file: /etc/replicante/bus.url, secret_file: /etc/replicante/bus.secret, on: [run.finished]}
  - {name: other, url_file: /etc/replicante/bus.url, secret_file: /etc/replicante/bus.secret, "true": [run.finished]}
  - {name: alerts, format: alertmanager, url_file: /etc/replicante/alerts.url, matchers: {node: "{node}"}}
runs: {finished_ttl: 336h}
audit: {ttl: 2160h}
membership: {grace: 30s, forget_after: 72h}
log: {level: info, format: text}
