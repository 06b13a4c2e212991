# Drains the members whose pods the new replica count removes. A failure stops the upgrade.
if ! members=$(granary node ls --target "$SEEDS" -o json); then
  echo "cannot list the members; if this upgrade removes no pods, repeat it with --no-hooks" >&2
  exit 1
fi
surplus=
for ordinal in $(echo "$members" | sed -n "s/.*\"name\":\"$STATEFULSET-\([0-9][0-9]*\)\".*/\1/p"); do
  [ "$ordinal" -lt "$REPLICAS" ] || surplus="$surplus $STATEFULSET-$ordinal"
done
echo "nodes to drain:${surplus:- none}"
# Start all drains first, so that no replica moves to a node that is about to leave.
for node in $surplus; do granary node drain "$node" --target "$SEEDS"; done
for node in $surplus; do granary node drain "$node" --target "$SEEDS" --wait; done
