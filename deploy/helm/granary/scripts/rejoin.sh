# A volume outlives a scale-in, but a drained node's directory cannot rejoin, so move it aside.
data=/var/lib/granary/data
[ -d $data ] || exit 0
# A lagging seed may not know a recent member, so a majority must answer, and none may list this pod.
seeds=0 answers=0
for seed in $(echo "$SEEDS" | sed 's/,/ /g'); do
  seeds=$((seeds + 1))
  members=$(granary node ls --target "$seed" --timeout 5s -o json "$@") || continue
  case $members in
    *"\"name\":\"$POD_NAME\""*) exit 0 ;;
    ?*) answers=$((answers + 1)) ;;
  esac
done
if [ $((2 * answers)) -le $seeds ]; then
  echo "$answers of $seeds seeds listed the members; keeping $data"
else
  # Keep only the latest, or an autoscaler would fill the volume.
  rm -rf /var/lib/granary/removed-*
  aside=$(mktemp -d /var/lib/granary/removed-XXXXXX)
  mv $data "$aside"
  echo "$POD_NAME is not a member; moved $data to $aside"
fi
