# A new series also needs its level in series.go.
- id: kafka
  name: Kafka
  packages: ^(apache-)?kafka$
  series_length: 2
  back: it can go back until somebody raises metadata.version
  guide: https://kafka.apache.org/documentation/#upgrade
  series: [3.3, 3.4, 3.5, 3.6, 3.7, 3.8, 3.9, 4.0, 4.1, 4.2, 4.3]
  no_return: the raising of metadata.version, which you do after the run; until then, each node can go back
