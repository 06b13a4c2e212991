package apps_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// storingAll gives store: all to the events of a file that have an id.
func storingAll(source string) string {
	return strings.ReplaceAll(source, "id: id", "id: id, store: all")
}

func TestRetriesAcrossTheNewDefaultOfStore(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const before, after = `{"id":"1", "card":"c","shop":"s","cvc":1}`, `{"id":"2", "card":"c","shop":"s","cvc":2}`
		r := newReleasedRig(t, 2, redelivered, 2)
		r.settles = true
		sendWithoutID := func() *appv1.SendEventsResponse {
			res, err := r.Send(t.Context(), &appv1.SendEventsRequest{App: "a", Event: "sale", FallbackIds: []string{"f"},
				Events: []string{`{"card":"c","shop":"s","cvc":3}`}})
			r.must(err)
			return res
		}
		first := r.decide(before)
		sendWithoutID()
		r.change(redelivered)
		second := r.decide(after)
		r.wantRetry(before, first)
		if res := sendWithoutID(); len(res.Duplicates) != 1 {
			t.Errorf("got %v", res)
		}
		r.applyReleased(redelivered, 2) // as a rollback does
		r.wantRetry(before, first)
		r.wantRetry(after, second)
	})
}

func TestDroppedNamesOutlastTheNode(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, redelivered)
		r.sendHistory("sale", `{"id":"2","card":"c","shop":"s","cvc":1,"ip":"x"}`)
		r.Monitor.ReportFaults(t.Context())

		r.fs = r.fs.CrashClone(vfs.CrashCloneCfg{})
		r.node.Kill()
		r.start()
		want := func(names string) {
			t.Helper()
			res, err := r.Monitor.Stats(t.Context(), &appv1.GetAppStatsRequest{App: "a"})
			r.must(err)
			if len(res.Dropped) != 1 || fmt.Sprint(res.Dropped[0].Names) != names {
				t.Errorf("got %v, want %s", res.Dropped, names)
			}
		}
		want("[cvc ip]")
		r.change(redeliveredWith("login: string", "ip: string"))
		want("[cvc]")
	})
}

func TestDeadLetterDoesNotBecomeValid(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, strings.Replace(redelivered, "entities:", "labels: {fraud: {of: sale}}\nentities:", 1))
		for sent, want := range map[string]string{
			`{"id":"1","fraud":false}`:                       "",
			`{"id":"1","value":true,"created_at":1}`:         "",
			`{"id":"1","value":true,"time":1e9,"note":"no"}`: `{"id":"1","value":true,"at":1e9}`,
			`{"id":"1","value":"maybe","note":"no"}`:         `{"id":"1","value":"maybe"}`,
		} {
			got, restricted, err := r.Ingest.Redact(t.Context(), "a", "fraud_label", sent)
			if got != want || !restricted || err != nil {
				t.Errorf("%s: got %q, %v, %v; want %q", sent, got, restricted, err, want)
			}
		}
	})
}
