# Sets the arguments to the flags with which the CLI presents the node's certificate, if there is one.
certs=/etc/granary/certs
for pair in tls node; do
  [ ! -f $certs/$pair.crt ] || set -- --ca-file $certs/ca.crt --cert-file $certs/$pair.crt --key-file $certs/$pair.key
done
