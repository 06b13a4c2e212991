# A volume outlives a scale-in, but a drained node's directory cannot rejoin, so move it aside.
# This is an init container because a container restart must not undo a drain.
data=/var/lib/granary/data
[ -d $data ] || exit 0
certs=/etc/granary/certs
for pair in tls node; do
  [ ! -f $certs/$pair.crt ] || set -- --ca-file $certs/ca.crt --cert-file $certs/$pair.crt --key-file $certs/$pair.key
done
if ! members=$(granary node ls --target "$SEEDS" --timeout 5s -o json "$@") || [ -z "$members" ]; then
  echo "no seed listed the members; keeping $data"
elif ! echo "$members" | grep -qF "\"name\":\"$POD_NAME\""; then
  aside=$(mktemp -d /var/lib/granary/removed-XXXXXX)
  mv $data "$aside"
  echo "$POD_NAME is not a member; moved $data to $aside"
fi
