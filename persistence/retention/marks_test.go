package retention

import (
	"fmt"
	"testing"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/segment"
)

func TestMarksOfGroups(t *testing.T) {
	drop := func(_ uint64, r *entry.Record, latest bool) bool { return !latest || r.Time < 10 || r.Key[0] == '9' }
	w := newPlan(Input{Filters: map[string]Filter{"log": {Drop: drop}}, Manifest: persistence.Manifest{
		Marks: map[string]uint64{"kind/log/9/": 1, "stream/superseded/kind/log/9/": 1, "kind/log/2/": 1, "kind/log": 1},
	}}).newRewrite(segment.Info{})
	w.markFiltered(5, &entry.Record{Kind: "log", Key: []byte("1/a"), Time: 9})
	w.markFiltered(6, &entry.Record{Kind: "log", Key: []byte("1/b"), Time: 10})
	w.markFiltered(7, &entry.Record{Kind: "log", Key: []byte("9/a"), Time: 10})
	const want = "map[kind/log/1/:5 kind/log/9/:0 stream/superseded/kind/log/1/:6 stream/superseded/kind/log/9/:0]"
	if got := fmt.Sprint(w.Marks()); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if f := Superseded(persistence.Filter{Kind: "log", Prefix: "1/"}); w.marks["stream/"+f.Stream] != 6 {
		t.Errorf("the filter %+v has another mark", f)
	}
}
