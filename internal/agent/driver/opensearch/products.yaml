- id: opensearch
  name: OpenSearch
  packages: ^opensearch$
  series_length: 1 # its minor releases are its ordinary updates
  back: there is no way back after that start
  guide: https://docs.opensearch.org/latest/migrate-or-upgrade/
  series: [2, 3]
  no_return: the first node's start; OpenSearch cannot go back from it
