# A member's configuration, given with --config-file. With a file, flags and ETCD_* variables are not read: nothing is merged.
# The keys are those of etcd's configuration file; what is left out has the default of the flag of the same name (tsetcd server --help).

# Who this member is, and where its data lives. The directory must be on a disk that syncs quickly.
name: member-1
data-dir: /var/lib/tsetcd/data

# Where it listens, and the URLs that it tells others: those must be reachable from where the others are.
listen-client-urls: http://127.0.0.1:2379
advertise-client-urls: http://127.0.0.1:2379
listen-peer-urls: http://127.0.0.1:2380
initial-advertise-peer-urls: http://127.0.0.1:2380

# The members of a new cluster, this one among them. Read only while there is no data; `existing` joins a cluster that `member add` was told.
initial-cluster: member-1=http://127.0.0.1:2380
initial-cluster-state: new
initial-cluster-token: change-me

# Milliseconds. Raise both between data centres; the second at least five times the first, and the same on all members.
heartbeat-interval: 100
election-timeout: 1000

# Bytes at which writes are refused until something is compacted; the history of the last hour is kept.
quota-backend-bytes: 8589934592
auto-compaction-mode: periodic
auto-compaction-retention: 1h

# TLS for clients and for members. A certificate that is renewed in place is taken up without a restart.
# client-transport-security:
#   cert-file: /etc/tsetcd/member.crt
#   key-file: /etc/tsetcd/member.key
#   trusted-ca-file: /etc/tsetcd/ca.crt
#   client-cert-auth: true
# Peers need a CA of their own: whoever has a certificate of that CA can read and change all data.
# peer-transport-security:
#   cert-file: /etc/tsetcd/peer-pki/member.crt
#   key-file: /etc/tsetcd/peer-pki/member.key
#   trusted-ca-file: /etc/tsetcd/peer-pki/ca.crt
#   client-cert-auth: true

# Metrics and health on a port of their own, for a scraper without a client certificate.
# listen-metrics-urls: http://127.0.0.1:2381

log-level: info
log-outputs: [stderr]
