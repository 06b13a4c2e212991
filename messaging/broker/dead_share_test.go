package broker

import (
	"testing"
	"time"
)

func TestDeadShare(t *testing.T) {
	// A phase adds its messages before each of its samples, which are 10 s apart.
	type phase struct {
		samples        int
		messages, dead uint64
		want           bool
	}
	for name, phases := range map[string][]phase{
		"old totals":        {{10, 0, 0, false}},
		"a small share":     {{1000, 1000, 49, false}},
		"few":               {{9, 1, 1, false}, {10, 0, 0, false}},
		"a passing burst":   {{1, 20, 20, false}, {3, 1000, 0, false}},
		"until it is fixed": {{500, 100, 0, false}, {3, 100, 50, false}, {500, 100, 50, true}, {30, 100, 0, false}},
		"until it is quiet": {{1, 400, 200, false}, {2, 0, 0, false}, {1, 0, 0, true}, {90, 0, 0, false}},
		"slow traffic":      {{1, 6, 6, false}, {200, 0, 0, false}, {1, 6, 6, false}, {3, 0, 0, true}},
	} {
		now := settledCount{at: time.Unix(1e9, 0), messages: 1000, dead: 1000}
		d := newDeadShare(now, now.at.Add(-time.Hour))
		for i, p := range phases {
			var got bool
			for range p.samples {
				now = settledCount{at: now.at.Add(10 * time.Second), messages: now.messages + p.messages, dead: now.dead + p.dead}
				_, got = d.observe(now)
			}
			if got != p.want || len(d.counts) > shareMessages+1 {
				t.Errorf("%s, phase %d: reported = %v, with %d counts", name, i, got, len(d.counts))
			}
		}
	}
}
