# Scales the StatefulSet to $TO pods if it still has $FROM, because a rollback repeats this job.
account=/etc/granary/kubernetes
host=$KUBERNETES_SERVICE_HOST
case $host in *:*) host="[$host]" ;; esac
path=apis/apps/v1/namespaces/$(cat $account/namespace)/statefulsets/$NAME/scale
test='{"op":"test","path":"/spec/replicas","value":'$FROM'}' add='{"op":"add","path":"/spec/replicas","value":'$TO'}'
status=$(curl --silent --show-error --max-time 30 --noproxy '*' --output /dev/null --write-out '%{http_code}' \
  --cacert $account/ca.crt --header "Authorization: Bearer $(cat $account/token)" \
  --request PATCH --header 'Content-Type: application/json-patch+json' --data "[$test,$add]" \
  "https://$host:$KUBERNETES_SERVICE_PORT/$path")
case $status in
  200) echo "scaled $NAME to $TO pods" ;;
  422) echo "$NAME keeps its number of pods" ;;
  *)
    echo "cannot scale $NAME: HTTP status $status; run kubectl scale statefulset $NAME --replicas $TO" >&2
    exit 1
    ;;
esac
