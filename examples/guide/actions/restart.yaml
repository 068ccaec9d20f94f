datastore:
  driver: postgresql
  address: 127.0.0.1:5432
  user: replicante
  password: {file: /etc/replicante/postgresql.pw}
  unit: postgresql@15-main
  primary: in_place                 # only if the cluster has no automatic failover
  allow: [restart]
