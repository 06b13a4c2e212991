//go:build unix

package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"testing"
)

func TestViewsPage(t *testing.T) {
	t.Parallel()
	s := newPageShell(t)
	startMessaging(s)
	got := s.run(strings.Replace(shellBlocks(t, "docs/reference/views.md"), "granary view rm", `granary view ls
granary sql --window 1m 'SELECT 1' 2>&1 || true
granary view create other 'SELECT * FROM account' 2>&1 || true
granary sql --follow --from beginning --window 1h --settle 1ms --idle 1ms --max 1 -o csv \
  'SELECT sum(data ->> :field) AS total FROM revenue' -p field=cents
granary view rm`, 1))
	wantOutput(t, got, "tea  450\n", `{"key":"tea","minute":"2026-03-01 12:00:00","cents":500}
{"key":"tea","minute":"2026-03-01 12:01:00","cents":450}`, "watermark     2026-03-01T12:02:00", "revenue  sales",
		"--window needs --follow", "states cannot be followed", "\"total\"\n950\n")
}

// TestViewsThroughFaults splits every shard and kills every node once, while a publisher numbers its messages. One view
// copies them, and one counts them in windows that stay open across the faults.
func TestViewsThroughFaults(t *testing.T) {
	t.Parallel()
	got := newShell(t).run(nodeFunctions + `
all='--target 127.0.0.1:7080,127.0.0.1:7180,127.0.0.1:7280'
retry() { until granary "$@" $all >&2; do sleep 0.2; done; }
counter() { granary view ls -o json $all | sed -n "/\"name\":\"$1\"/s/.*\"$2\":\([0-9]*\).*/\1/p"; }
progress() {
  for view in copy counts; do
    until before=$(counter $view rows); do sleep 0.2; done
    until [ "$(counter $view rows)" -gt $before ]; do sleep 0.2; done
  done
}
send() { # round $1 has 50 messages in the minutes $1 and $1+1
  for i in {0..49}; do
    minute=$(($1 + i % 2))
    printf '{"id":"%d","key":"k%d","text":"%d","headers":{"event-time":"2020-01-01T%02d:%02d:00Z"}}\n' \
      $(($1 * 50 + i)) $i $(($1 * 50 + i)) $((minute / 60)) $((minute % 60))
  done >batch
  until granary topic publish t --format json $all <batch >&2; do sleep 0.2; done
}
for n in 0 1 2; do launch $n --insecure; done
await 0
retry topic create t
retry view create copy 'SELECT key, data, random() AS noise FROM t'
retry view create counts --window 1m --lateness 2m --settle 1ms --idle 1h \
  'SELECT (unixepoch(:window_start) - 1577836800) / 60 AS minute, count(*) AS n FROM t'
(set +x; for ((round = 0; ; round++)); do send $round; [ ! -e stop ] || break; sleep 0.2; done; echo $round >last) &
publisher=$!
progress
for shard in 1 2; do retry shard split $shard; done
for n in 0 1 2; do
  progress
  kill -9 ${pid[n]}
  wait ${pid[n]} || true
  progress
  launch $n --insecure
  await $n
done
touch stop
wait $publisher
rounds=$(($(cat last) + 1))
echo "{\"rounds\":$rounds}"
send $((rounds + 10)) # closes the windows
for view in copy:$((50 * rounds + 50)) counts:$((rounds + 1)); do
  retry subscription create ${view%:*} --stream ${view%:*} --from beginning
  granary consume ${view%:*} --max ${view#*:} --wait 1m $all
  granary consume ${view%:*} --wait 0s $all
done
kill -9 ${pid[@]} && wait`)
	rounds, seen := 0, map[string]int{}
	for line := range strings.Lines(got) {
		var row struct {
			Rounds, Minute, N int
			Data              string
		}
		must(t, json.Unmarshal([]byte(line), &row))
		if rounds += row.Rounds; row.Data != "" {
			seen[row.Data]++
		} else if row.N != 0 {
			seen[fmt.Sprint("minute ", row.Minute, ": ", row.N)]++
		}
	}
	want := map[string]int{"minute 0: 25": 1, fmt.Sprint("minute ", rounds, ": 25"): 1}
	for round := range rounds {
		if round > 0 {
			want[fmt.Sprint("minute ", round, ": 50")] = 1
		}
		for i := range 50 {
			want[fmt.Sprint(round*50+i)], want[fmt.Sprint((rounds+10)*50+i)] = 1, 1
		}
	}
	if rounds == 0 || !maps.Equal(seen, want) {
		t.Errorf("after %d rounds, got the rows %v", rounds, seen)
	}
}
