package source

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/write/ingest"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func sourceFrom(t testing.TB, definition string) *Source {
	s, err := spec.Parse(`{app: a, events: {a: {fields: {k: int}}, b: {fields: {k: int}}},
entities: {k: {key: k, features: {n: {count: a}}}}, sources: {s: ` + definition + "}}")
	if err != nil {
		t.Fatal(err)
	}
	compiled, err := plan.Draft(s)
	if err != nil {
		t.Fatal(err)
	}
	source, _ := sourceOf(&registry.App{State: &pb.App{}, App: compiled}, "s")
	return source
}

const (
	typed   = "{by: type, id: n, events: {x: a, 7: [a, b]}}"
	batched = "{each: data.all, by: [event, 'a\\.b.0'], events: {x: a}}"
	picky   = "{each: data.all, where: body.data.live && item.k > 1.5, events: a}"
	headed  = "{by: {header: Topic}, id: {header: Id}, events: {x: a}}"
)

func TestUnpack(t *testing.T) {
	headers := map[string]string{"TOPIC": "x", "id": "h", "Shopify-Topic": "x", "Shopify-Webhook-Id": "w"}
	for _, c := range []struct{ source, body, want string }{
		{typed, "\ufeff" + `{"type":"x","n":12345678901234567890}`, "1 items: a s/12345678901234567890;"},
		{typed, `[{"type":7,"n":"i"},{"type":"y"},{"type":"x"}]`, "3 items: a s/i; b s/i; a s/m/2;"},
		{typed, `{"type":"x","n":"\n"}`, "1 items: a s/01ba4719c80b6fe911b091a7c05124b6;"},
		{batched, `{"data":{"all":[{"a.b":["x"]},{},{"event":"y","a.b":["x"]}]}}`, "3 items: a s/m/0;"},
		{batched, `{"data":{"all":[null,{"event":"x"},"x"]}}`, "3 items: a s/m/1;"},
		{batched, `{"data":{"all":[]}}`, "0 items:"},
		{headed, `[{},{}]`, "2 items: a s/h/0; a s/h/1;"},
		{"{events: b}", `{}`, "1 items: b s/m/0;"},
		{"{verify: shopify, id: {header: X-Shopify-Webhook-Id}, events: {x: a}}", `{}`, "1 items: a s/w/0;"},
		{"{where: body.k == 9007199254740993, events: b}", `[{"k":9007199254740992},{"k":9007199254740993}]`,
			"2 items: b s/m/1;"},
		{picky, ` { "data" : { "all" : [{"k":1}, {"k":2}] , "live":true}}`, "2 items: a s/m/1;"},
		{picky, `{"data":{"live":false,"all":[{"k":2}]}}`, "1 items:"},
		{picky, `{"data":{"all":[{}` + strings.Repeat(",{}", 999) + "]}" + strings.Repeat(" ", 70_000) + "}",
			"send smaller batches"},

		{typed, `{"batch":[{"type":"x"}]}`, "item 0 has no type at type"},
		{typed, `{"type":"x","type":"y"}`, "item 0 has no type"},
		{typed, `[{"type":"x"},1]`, "item 1 is not a JSON object"},
		{typed, `type=x`, "is not valid JSON"},
		{typed, `{"type":"x"}{"type":"x"}`, "is not valid JSON"},
		{typed, strings.Repeat("[", intake.MaxBytes), "is not valid JSON"},
		{typed, "[" + strings.Repeat(`{"type":7},`, 5000) + `{"type":7}]`, "at most 10000"},
		{typed, "[" + strings.Repeat(`{"type":0},`, 10000) + `{"type":0}]`, "at most 10000"},
		{batched, `{"event":"x"}`, "want one array at data.all"},
		{"{each: all, by: {header: Other}, events: {x: a}}", `{"all":[{}]}`, "no type at the header other"},
	} {
		d, err := sourceFrom(t, c.source).unpack([]byte(c.body), headers, "m")
		if err != nil {
			if !strings.Contains(err.Error(), c.want) {
				t.Errorf("%.80s: got %v, want %s", c.body, err, c.want)
			}
			continue
		}
		got := fmt.Sprint(len(d.items), " items:")
		for _, e := range d.events {
			got += " " + e.Type + " " + e.FallbackID + ";"
		}
		if got != c.want {
			t.Errorf("%.80s: got %.200s, want %s", c.body, got, c.want)
		}
	}
}

func TestItemWithoutItsIDIsIdentifiedByItsContent(t *testing.T) {
	d, err := sourceFrom(t, typed).unpack([]byte(`[{"type":"x"},{"type":"x"},{"type":"x","k":1}]`), nil, "")
	if err != nil || d.events[0].FallbackID != d.events[1].FallbackID || d.events[0].FallbackID == d.events[2].FallbackID {
		t.Errorf("got %+v, %v", d, err)
	}
}

// A replay can change whatever a scheme does not sign.
func TestOnlySignedContentIdentifiesAnItem(t *testing.T) {
	idOf := func(definition, body string) string {
		d, err := sourceFrom(t, definition).unpack([]byte(body), map[string]string{idempotencyKey: body}, "")
		if err != nil {
			t.Fatal(err)
		}
		return d.events[0].FallbackID
	}
	adyen := func(members string) string {
		return idOf("{verify: adyen, events: a}", `{"notificationItems":[{"NotificationRequestItem":{`+members+`}}]}`)
	}
	first := adyen(`"pspReference":"1","eventDate":"a"`)
	if first != adyen(`"pspReference":"1","eventDate":"b"`) || first == adyen(`"pspReference":"2","eventDate":"a"`) {
		t.Error("the id of Adyen's item is not that of its signed members")
	}
	const shopify = "{verify: shopify, events: a}"
	if idOf(shopify, `{"k":1}`) != idOf(shopify, `{"k":1} `) || idOf(shopify, `{"k":1}`) == idOf(shopify, `{"k":2}`) {
		t.Error("the id of Shopify's item is not that of its body")
	}
}

func FuzzUnpack(f *testing.F) {
	sources := []*Source{sourceFrom(f, typed), sourceFrom(f, batched), sourceFrom(f, headed), sourceFrom(f, picky),
		sourceFrom(f, "{verify: adyen, events: a}")}
	f.Add(`[{"type":7,"n":"i"},{"type":"x"}]`, "x")
	f.Add(`{"data":{"all":[{"a.b":["x"]},{}]},"notificationItems":[{"NotificationRequestItem":{"success":1}}]}`, "")
	f.Add(`{"data":{"live":true,"all":[{"k":2}]}}`, "")
	f.Add(`{"notificationItems":[{}, {"NotificationRequestItem":{"additionalData": {"hmacSignature": "x"}}}]}`, "")
	f.Fuzz(func(t *testing.T, body, header string) {
		for _, s := range sources {
			d, err := s.unpack([]byte(body), map[string]string{"topic": "x", "id": header}, header)
			if err != nil {
				continue
			}
			if envelope, _, _ := s.elements([]byte(body)); s.Each != "" && !json.Valid([]byte(envelope)) {
				t.Errorf("got the envelope %s", envelope)
			}
			routed := 0
			for _, item := range d.items {
				routed += len(item.events)
			}
			if routed != len(d.events) {
				t.Errorf("%d of %d events", len(d.events), routed)
			}
			for _, e := range d.events {
				var object map[string]json.RawMessage
				err = errors.Join(err, json.Unmarshal([]byte(e.JSON), &object))
				isItem := strings.Contains(body, e.JSON) || s.Verify == spec.VerifyAdyen && strings.Contains(e.JSON, `""`)
				if err != nil || !isItem || !intake.Plain(e.FallbackID, ingest.MaxBatchIDBytes) {
					t.Errorf("got %+v, %v", e, err)
				}
			}
		}
	})
}
