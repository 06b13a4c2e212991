package node

import (
	"testing"

	"github.com/granary-dev/granary/cluster/history/search"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

// countRecords counts the records of notes that have a text.
func (c *retaining) countRecords(text string, note, skip *search.Gaps) (n int) {
	c.t.Helper()
	caller := shardcall.Caller{Router: c.procs[0].Node().Router(), Clock: shardcall.SystemClock{}}
	run := &search.Search{Caller: caller, Grains: []string{"note/"}, Needles: [][]byte{[]byte(text)}, Note: note,
		Skip: skip}
	c.must(run.Run(c.t.Context(), func(page *search.Page) error {
		for range page.Records() {
			n++
		}
		return nil
	}))
	return n
}

func TestSearchMissesNothingInGaps(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newRetaining(t, 1, false, false)
		c.writeToRedact()
		gaps := search.NewGaps([][]byte{[]byte(keptText), []byte(redactedText), []byte(erasedText)})
		gaps.WatchOnly([][]byte{[]byte(keptText), []byte(redactedText)})
		c.countRecords("nothing", gaps, nil)
		wantAll := func(text, when string) {
			t.Helper()
			got, want := c.countRecords(text, nil, gaps), c.countRecords(text, nil, nil)
			if got != want || want == 0 {
				t.Errorf("%s, the search finds %d of %d records", when, got, want)
			}
		}
		wantAll(erasedText, "for a text that was not watched")
		c.write("later", keptText)
		wantAll(keptText, "after a write")
		c.redact()
		wantAll(redactedText, "while a redaction is pending")
		c.compact()
		wantAll(redactedText, "after the rewrite")
	})
}
