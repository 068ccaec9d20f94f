- id: redis
  name: Redis
  packages: ^redis\d*(-server|-tools|-sentinel)?$
  series_length: 2
  back: &back there is no way back with its data, because an earlier series may be unable to load what the server then saves or sends to a replica
  guide: https://redis.io/docs/latest/operate/oss_and_stack/install/upgrade/
  series: [6.2, 7.0, 7.2, 7.4, 8.0, 8.2, 8.4, 8.6, 8.8]
  no_return: &no_return the first new primary; until then, a replica can go back if you remove its data files
  dumps: {}

- id: valkey
  name: Valkey
  packages: ^valkey(-server|-tools|-sentinel)?$
  series_length: 2
  back: *back
  guide: https://valkey.io/topics/admin/
  series: [7.2, 8.0, 8.1, 9.0, 9.1]
  no_return: *no_return
  dumps: {fork_of: redis, at: 7.2, until: 9.0}
