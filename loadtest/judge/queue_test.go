package judge

import (
	"fmt"
	"strings"
	"testing"
)

func TestQueueHistory(t *testing.T) {
	for want, spoil := range map[string]func(*QueueHistory){
		"<nil>":       func(*QueueHistory) {},
		"lost":        func(h *QueueHistory) { h.Acks = h.Acks[:1] },
		"redelivered": func(h *QueueHistory) { h.Pulls[1].Start = 7 },
		"duplicate":   func(h *QueueHistory) { h.Pulls[1].IDs[0] = "z" },
		"overtook":    func(h *QueueHistory) { h.Pulls[2].End = 4 },
	} {
		m := []QueueMessage{{"k", 1}, {"k", 2}}
		h := &QueueHistory{
			Ordered: true, Expected: m, Acks: []QueueAck{{5, 6, m[:1], true}, {9, 10, m[1:], false}},
			Pulls: []QueuePull{{1, 2, m[:1], []string{"a"}}, {3, 8, m[:1], []string{"a"}}, {3, 8, m[1:], []string{"b"}}},
		}
		if spoil(h); !strings.Contains(fmt.Sprint(h.Check()), want) {
			t.Errorf("got %v, want %s", h.Check(), want)
		}
	}
}
