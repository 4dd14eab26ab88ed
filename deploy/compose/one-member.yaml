# One member: docker compose -f deploy/compose/one-member.yaml up --build --wait
# The host reaches it at 127.0.0.1:2379, other services at etcd:2379.
name: tsetcd-one

services:
  etcd:
    image: tsetcd
    build: ../..
    pull_policy: never
    restart: unless-stopped
    stop_grace_period: 90s
    environment:
      ETCD_NAME: etcd
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd:2379
      ETCD_AUTO_COMPACTION_RETENTION: 1h
    ports: ['127.0.0.1:2379:2379']
    volumes: ['data:/var/lib/tsetcd']

volumes:
  data:
