- id: mysql
  name: MySQL
  packages: ^(mysql(-community)?|percona-server)-server(-core)?(-[\d.]+)?$
  series_length: 2
  back: the only way back is a backup
  guide: https://dev.mysql.com/doc/refman/8.4/en/upgrade-paths.html

- id: mariadb
  name: MariaDB
  packages: ^(?i:mariadb)-server(-core)?(-[\d.]+)?$
  series_length: 2
  back: the only way back is a backup
  guide: https://mariadb.com/kb/en/upgrading-between-major-mariadb-versions/
