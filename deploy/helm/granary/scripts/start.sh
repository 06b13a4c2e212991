# Only the seed pods bootstrap, so that a large installation cannot form two clusters.
expect=0
[ $((${POD_NAME##*-} - FIRST_ORDINAL)) -ge "$SEED_COUNT" ] || expect=$SEED_COUNT
case $POD_IP in *:*) POD_IP="[$POD_IP]" ;; esac
zone=$POD_ZONE
for pair in $POD_ZONES; do
  [ "${pair%%=*}" != "$POD_NAME" ] || zone=${pair#*=}
done
[ -z "$zone" ] || export GRANARY_NODE_ZONE="${GRANARY_NODE_ZONE-$zone}"
# Peers use the pod's IP: gossip announces a new one without waiting for DNS caches.
exec granary start --config /etc/granary/config/granary.yaml --node-name "$POD_NAME" --bootstrap-expect "$expect" \
  --listen-peer "$POD_IP:7081" --listen-gossip "$POD_IP:7082"
