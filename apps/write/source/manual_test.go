package source

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// TestDocumentedSources verifies and unpacks a delivery to each source of the reference, which app tests cannot do.
func TestDocumentedSources(t *testing.T) {
	key := []byte("secret")
	sign := func(text string) string {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(text))
		return hex.EncodeToString(mac.Sum(nil))
	}
	const (
		paddle   = `{"event_type":"transaction.completed","event_id":"7"}`
		checkout = `{"type":"payment_captured","id":"7"}`
	)
	deliveries := map[string]struct {
		body, event string
		header      http.Header
	}{
		"site":     {`{"batch":[{"event":"Product Viewed","messageId":"7"}]}`, "view", nil},
		"paddle":   {paddle, "payment", http.Header{"Paddle-Signature": {"ts=1000;h1=" + sign("1000:"+paddle)}}},
		"checkout": {checkout, "payment", http.Header{"Cko-Signature": {sign(checkout)}}},
	}

	text := `app: a
events: {view: {fields: {k: int}}, payment: {fields: {k: int}}}
entities: {k: {key: k, features: {n: {count: view}}}}
sources:
`
	page := string(must(os.ReadFile("../../../docs/reference/webhook-sources.md")))
	for _, block := range regexp.MustCompile("(?s)```yaml\nsources:\n(.*?)```").FindAllStringSubmatch(page, -1) {
		text += block[1]
	}
	file := must(spec.Parse(text))
	if len(file.Sources) != len(deliveries) {
		t.Fatalf("each of the sources %v needs a delivery", spec.Names(file.Sources))
	}
	app := &registry.App{State: &pb.App{}, App: must(plan.Draft(file))}
	for name, d := range deliveries {
		source := must(sourceOf(app, name))
		if d.header != nil {
			claim := must(source.scheme.Read(d.header, time.Unix(1000, 0)))
			if err := claim.Verify([][]byte{key}, []byte(d.body)); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
		events := must(source.unpack([]byte(d.body), nil, "")).events
		if len(events) != 1 || events[0].Type != d.event || events[0].FallbackID != name+"/7" {
			t.Errorf("%s: got %+v, want one %s with the id 7", name, events, d.event)
		}
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
