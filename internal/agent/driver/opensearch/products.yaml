- id: opensearch
  name: OpenSearch
  packages: ^opensearch$
  series_length: 1 # its minor releases are its ordinary updates
  back: there is no way back after that start
  guide: https://docs.opensearch.org/latest/migrate-or-upgrade/
  series: [2, 3]
  no_return: the first node's start; OpenSearch cannot go back from it

- id: elasticsearch
  name: Elasticsearch
  driver: opensearch
  from: 5 # OpenSearch counts from 1
  packages: ^elasticsearch$
  series_length: 1
  back: there is no way back after that start
  guide: https://www.elastic.co/docs/deploy-manage/upgrade/deployment-or-cluster/elasticsearch
  series: [7, 8, 9]
  steps: {7: [8], 8: [9]}
  no_return: the first node's start; Elasticsearch cannot go back from it
