package stats

import (
	"fmt"
	"strings"
	"testing"
)

func TestQualityLeavesOutVoidEvents(t *testing.T) {
	t.Parallel()
	w := newWorld(t, strings.NewReplacer("after: 1d}", "after: 1d, unless: failed}\n  failed: {of: payment}",
		"    rules:", "    stops: []\n    rules:").Replace(source))
	w.pay(6, 0)
	later := start.AddDate(1, 0, 0)
	before := w.report("week", later).Models[0].Periods[0]
	var void int64
	for i := w.sent - 100; i < w.sent; i++ {
		id := fmt.Sprint("p", i)
		w.send("card/labels", "failed_label", `{"id":%q}`, id)
		if _, labelled := w.labels[id]; !labelled {
			void++
		}
	}
	p := w.report("week", later).Models[0].Periods[0]
	if p.LeftOut != void || p.Negatives != before.Negatives-void || p.Positives != before.Positives || p.PassedOnly {
		t.Errorf("with %d void events, got %v after %v", void, p, before)
	}
	if !p.Immature {
		t.Error("the end of a history has matured by the clock")
	}
}
