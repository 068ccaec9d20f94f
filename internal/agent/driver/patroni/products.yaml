# The driver reports the version of PostgreSQL.
- id: patroni
  name: PostgreSQL
  series_length: 1
  own_data: true
  oldest: 9 # a lower version is one of Patroni itself
  guide: https://www.postgresql.org/docs/current/upgrading.html
