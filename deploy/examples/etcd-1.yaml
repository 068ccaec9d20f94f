# One of three etcd members with TLS. Start it with etcd --config-file FILE. The other members' files differ only in the name.
name: etcd-1
data-dir: /var/lib/etcd
listen-client-urls: https://0.0.0.0:2379
advertise-client-urls: https://etcd-1.example:2379
listen-peer-urls: https://0.0.0.0:2380
initial-advertise-peer-urls: https://etcd-1.example:2380
initial-cluster: etcd-1=https://etcd-1.example:2380,etcd-2=https://etcd-2.example:2380,etcd-3=https://etcd-3.example:2380
client-transport-security:
  cert-file: /etc/etcd/etcd-1.crt
  key-file: /etc/etcd/etcd-1.key
peer-transport-security:                        # only the members have certificates of this authority
  cert-file: /etc/etcd/etcd-1.crt
  key-file: /etc/etcd/etcd-1.key
  trusted-ca-file: /etc/etcd/ca.crt
  client-cert-auth: true
pre-vote: true                                  # keeps a partitioned member from disrupting the others (default since 3.5)
auto-compaction-mode: periodic                  # every change of a node writes its key, so keep only 5 minutes of history
auto-compaction-retention: "5m"
quota-backend-bytes: 4294967296                 # when the database has 4 GiB, etcd refuses writes: see "etcd is full" in troubleshooting/control-plane.md
