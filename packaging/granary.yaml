# A single node on 127.0.0.1:7080. /usr/share/doc/granary/granary.yaml lists every key.
# To join a cluster, configure it before the first start: without `join`, the node bootstraps a cluster of its own.
data_dir: /var/lib/granary
certs_dir: /etc/granary/certs
log:
  level: info
