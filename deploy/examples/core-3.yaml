# /etc/replicante/replicore.yaml on core-3, one of three replicas. The other replicas' files differ only in the name.
name: core-3
api:
  listen: 0.0.0.0:16016
  advertise: https://core-3.example:16016       # URL under which the other replicas reach this one
tls:                                            # replicore ca issue makes these files, and the replica renews them
  cert_file: /var/lib/replicante/tls/core-3.crt
  key_file: /var/lib/replicante/tls/core-3.key
  ca_file: /var/lib/replicante/tls/ca.crt
ca:                                             # nodes get their certificates from the replicas
  cert_file: /etc/replicante/ca/issuing.crt
  key_file: /etc/replicante/ca/issuing.key
etcd:
  endpoints: [https://etcd-1.example:2379, https://etcd-2.example:2379, https://etcd-3.example:2379]
  username: replicante                          # replicore etcd init-auth makes the user and its password
  password_file: /etc/replicante/etcd/replicante
  tls: {ca_file: /etc/replicante/etcd-ca.crt}
store:
  url: "mongodb://replicante:PASSWORD@mongo-1.example:27017,mongo-2.example:27017,mongo-3.example:27017/?replicaSet=rs0&tls=true"
  tls: {ca_file: /etc/replicante/mongo-ca.crt}
