- id: etcd
  name: etcd
  packages: ^etcd(-server)?$
  series_length: 2
  back: it can go back until all members run the later series
  guide: https://etcd.io/docs/latest/upgrades/
