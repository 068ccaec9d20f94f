- id: postgresql
  name: PostgreSQL
  packages: ^postgresql(-?\d+)?(-server)?$
  series_length: 1
  own_data: true
  guide: https://www.postgresql.org/docs/current/upgrading.html
