# Three members: docker compose -f deploy/compose/three-members.yaml up --build --wait
# The host reaches them at 127.0.0.1:2379, :22379 and :32379, other services at etcd1:2379, etcd2:2379 and etcd3:2379.
name: tsetcd-three

x-member: &member
  image: tsetcd
  # The first service builds the image.
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 90s

x-environment: &environment
  ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
  ETCD_INITIAL_CLUSTER: etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380
  ETCD_AUTO_COMPACTION_RETENTION: 1h

services:
  etcd1:
    <<: *member
    build: ../..
    environment:
      <<: *environment
      ETCD_NAME: etcd1
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd1:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd1:2380
    ports: ['127.0.0.1:2379:2379']
    volumes: ['data1:/var/lib/tsetcd']

  etcd2:
    <<: *member
    environment:
      <<: *environment
      ETCD_NAME: etcd2
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd2:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd2:2380
    ports: ['127.0.0.1:22379:2379']
    volumes: ['data2:/var/lib/tsetcd']

  etcd3:
    <<: *member
    environment:
      <<: *environment
      ETCD_NAME: etcd3
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd3:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd3:2380
    ports: ['127.0.0.1:32379:2379']
    volumes: ['data3:/var/lib/tsetcd']

volumes:
  data1:
  data2:
  data3:
