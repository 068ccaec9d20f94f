- id: mongodb
  name: MongoDB
  packages: ^(mongodb(-org|-enterprise)?|percona-server-mongodb)(-server|-mongos)?$
  series_length: 2
  back: MongoDB's Community edition supports no way back after that start
  guide: https://www.mongodb.com/docs/manual/release-notes/
  series: [5.0, 6.0, 7.0, 8.0, 8.2, 8.3, 9.0]
  steps: {5.0: [6.0], 6.0: [7.0], 7.0: [8.0], 8.0: [8.2, 8.3, 9.0], 8.2: [8.3], 8.3: [9.0]}
  no_return: the first node's start; MongoDB's Community edition supports no way back from it
