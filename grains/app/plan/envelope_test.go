package plan

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

const wrappable = `
app: a
edition: 2
events:
  pay: {fields: {id: string, type: string, shop: string, card: string, cents: int, lines: [{card: string}]}, id: id,
    store: all}
  dispute: {fields: {type: string, pay: string}}
  order: {fields: {card: string, note: string, lines: [{sku: string}]}}
labels: {fraud: {of: pay, by: dispute.pay}}
entities:
  card: {key: card, features: {n: {count: pay}}}
  shop: {key: shop, features: {n: {count: pay}}}
`

func TestEnvelopesAreRefused(t *testing.T) {
	v := compileText(t, wrappable)
	for _, c := range []struct{ event, text, each string }{
		{"pay", `{"type":"batch","batch":[{"card":"c","cents":1}]}`, "batch"},
		{"pay", `{"id":"b","type":"list","data":{"tags":[1],"events":[{"card":"c"}]}}`, "data.events"},
		{"pay", `{"shop":"s","events":[{"id":"1","cents":1}]}`, "events"},
		{"pay", `{"events":[{"card":"c"}]}`, "events"},
		{"dispute", `{"type":"list","data":[{"pay":"1"}]}`, "data"},

		{"pay", `{"id":"1","card":"c","refunds":[{"id":"2","card":"c","cents":1}]}`, ""},
		{"pay", `{"card":"c","cents":2,"items":[{"id":"2","cents":1}]}`, ""},
		{"pay", `{"cents":2,"experiments":[{"id":"2"}]}`, ""},
		{"pay", `{"id":"1","lines":[{"card":"c"}]}`, ""},
		{"pay", `{"id":"1","batch":[]}`, ""},
	} {
		_, fault := v.Event(c.event).Check(c.text, time.Now())
		if (fault == nil) != (c.each == "") || fault != nil && !strings.HasSuffix(fault.Reason, "each: "+c.each) {
			t.Errorf("%s: got %v, want each: %q", c.text, fault, c.each)
		}
	}
}

func TestSizeLimitAppliesToWhatIsStored(t *testing.T) {
	v := compileText(t, wrappable)
	with := func(member string, n int) string {
		return fmt.Sprintf(`{"card":"c",%q:%q}`, member, strings.Repeat("x", n))
	}
	deep := `{"card":"c","x":` + strings.Repeat("[", 1<<20) + strings.Repeat("]", 1<<20) + "}"
	for _, c := range []struct{ event, text, want string }{
		{"order", with("other", MaxSentBytes-100), ""},
		{"order", with("other", MaxSentBytes), "at most 4194304"},
		{"order", with("note", MaxEventBytes), "declared members have 65558 bytes"},
		{"order", deep, "not valid JSON"},
		{"pay", with("other", MaxEventBytes), "without store: all"},
	} {
		_, fault := v.Event(c.event).Check(c.text, time.Now())
		if (fault == nil) != (c.want == "") || fault != nil && !strings.Contains(fault.Reason, c.want) {
			t.Errorf("%.40s: got %v, want %q", c.text, fault, c.want)
		}
	}
	routing := compileText(t, strings.Replace(wrappable, "note:", "other:", 1)).Event("order")
	if v.Event("order").CheckStored(with("other", MaxEventBytes), routing) == nil {
		t.Error("the members that only the active version reads do not count")
	}
}
