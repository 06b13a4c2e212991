# Holds back an upgrade until the cluster can lose a node, because Kubernetes restarts the highest pod regardless.
reported= deadline=$(($(date +%s) + TIMEOUT))
while :; do
  status=$(granary status --target "$SEEDS" -o json "$@") || true
  case $(echo "$status" | sed -n 's/.*"failuresSurvived": *//p') in
    [1-9]*) exit 0 ;;
    '')
      echo "cannot read the cluster's status; to upgrade anyway, repeat it with --no-hooks" >&2
      exit 1
      ;;
  esac
  sentence=$(echo "$status" | sed -n 's/.*"sentence": *"\(.*\)",$/\1/p')
  [ "$sentence" = "$reported" ] || echo "waiting until the cluster can spare a pod: $sentence"
  reported=$sentence
  if [ "$(date +%s)" -ge $deadline ]; then
    echo "the cluster cannot spare a pod after $TIMEOUT s; to upgrade anyway, repeat it with --no-hooks" >&2
    exit 3
  fi
  sleep 2
done
