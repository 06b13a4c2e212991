package integration

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/internal/auth"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// deliver sends a verified delivery through a node with a catalog, and checks a part of the outcome.
func (f *fixture) deliver(headers map[string]string, body, want string) {
	f.Helper()
	s := apps.New(f.options.Catalog, f.router, shardcall.SystemClock{}).Sources
	req := &appv1.SendToSourceRequest{App: f.app.App, Source: "hook", Body: []byte(body), Headers: headers}
	res, err := s.Commit(f.Context(), must(s.Unpack(f.Context(), req)), f.router, false)
	if got := fmt.Sprint(res, err); !strings.Contains(got, want) {
		f.Errorf("%v %s: got %s, want %s", headers, body, got, want)
	}
}

func (f *fixture) history(user string) string {
	body := fmt.Sprintf(`{"grain":"%s/%s/user/%s"}`, app.EntityKind, f.app.App, user)
	url := "http://" + f.server.Addr() + "/granary.v1.GrainService/History"
	res := must(http.Post(url, "application/json", strings.NewReader(body)))
	defer res.Body.Close()
	return string(must(io.ReadAll(res.Body)))
}

const adyenFile = `
app: STORE
edition: 2
sources:
  hook: {verify: adyen, events: {AUTHORISATION: pay, CHARGEBACK: dispute, CHARGEBACK_REVERSED: dispute}}
events:
  pay:
    fields:
      id: {type: string, from: @pspReference}
      user: {type: string, from: @additionalData.shopperReference}
      cents: {type: int, from: @amount.value}
      reason: {type: string, from: @reason}
    id: id
    store: STORE
  dispute:
    fields:
      reference: {type: string, from: @pspReference}
      pay: {type: string, from: @originalReference}
      code: {type: string, from: @eventCode}
      cents: {type: int, from: @amount.value}
      reason: {type: string, from: @reason}
      net: {type: int, value: "code == 'CHARGEBACK' ? cents : -cents"}
    store: STORE
labels: {lost: {of: pay, by: dispute.pay, amount: dispute.net}}
entities: {user: {key: user, features: {pays: {count: pay}, lost: {sum: lost.amount}}}}
`

func TestAdyenMessages(t *testing.T) {
	f := newFixture(t)
	send := func(code, reference string, cents int, reason, want string) {
		t.Helper()
		f.deliver(nil, fmt.Sprintf(`{"notificationItems":[{"NotificationRequestItem":{"eventCode":%q,
"pspReference":%q,"originalReference":"P","amount":{"value":%d},"reason":%q,
"additionalData":{"shopperReference":"ada","hmacSignature":"c2lnbmVk"}}}]}`, code, reference, cents, reason), want)
	}
	for _, store := range []string{"all", "declared"} {
		f.app.App = store
		f.app.Apply(strings.NewReplacer("STORE", store, "@", "NotificationRequestItem.").Replace(adyenFile))
		for _, m := range [][2]string{{"AUTHORISATION", "P"}, {"CHARGEBACK_REVERSED", "D1"}, {"CHARGEBACK", "D1"},
			{"CHARGEBACK", "D2"}, {"CHARGEBACK", "D3"}} {
			send(m[0], m[1], 10, "original", "accepted:")
			send(m[0], m[1], 10, "reworded", "duplicates:")
		}
		send("AUTHORISATION", "P", 11, "original", "its id was used before")
		f.app.AwaitFeatures("user", "ada", map[string]any{"pays": 1, "lost": 20})
		if got := f.history("ada"); !strings.Contains(got, "pspReference") || strings.Contains(got, "c2lnbmVk") {
			t.Errorf("want the items without their signatures, got %s", got)
		}
	}
}

func TestRedeliveryOfAnEventStoredWithoutItsSvixID(t *testing.T) {
	f := newFixture(t)
	f.app.Apply(strings.Replace(file, "view: {fields: {", "view: {fields: {type: string, ", 1) +
		"  hook: {verify: standard, events: {viewed: view}}\n")
	for _, user := range []string{"ada", ""} { // without a user, the id chooses the owner
		for _, step := range []struct {
			// Release 0.6.0 did not read svix-id, as if the header were absent.
			header, id, body, want string
		}{
			{"absent", "1", "a", "accepted:"},
			{"svix-id", "1", "a", "duplicates:"},
			{"svix-id", "2", "b", "accepted:"},
			{"svix-id", "3", "c", "accepted:"},
			{"webhook-id", "3", "c", "duplicates:"},
			{"svix-id", "3", "changed", "duplicates:"},
			{"svix-id", "4", "c", "accepted:"},
		} {
			f.deliver(map[string]string{step.header: step.id}, item("viewed", step.body, user, ""), step.want)
		}
	}
	f.wantUser("ada", 0, 4)
}

func TestCredentialsAreNotStored(t *testing.T) {
	f := newFixture(t)
	id, key, _ := auth.NewToken()
	members := fmt.Sprintf(`,"writeKey":%q,"context":{"url":"https://u:%[1]s@host"}`, key)
	f.post("site", batch(item("paid", "1", "ada", members), item("viewed", key, "ada", ""), item(key, "", "", "")), 200,
		`"accepted":2`)
	for range 2 {
		status, text := f.request(http.MethodPost, "/apps/a/events/pay", item("paid", "2", "ada", members))
		if status != 200 {
			t.Errorf("got %d %s", status, text)
		}
	}
	jwt := strings.Repeat("eyJ.", 30)
	req := must(http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+f.server.Addr()+"/apps/a/sources/site",
		strings.NewReader(batch(item("paid", "3", "ada", `,"writeKey":"`+jwt+`"`)))))
	req.Header.Set("Authorization", "Bearer "+jwt)
	must(http.DefaultClient.Do(req)).Body.Close()
	f.wantUser("ada", 3, 1)
	got := fmt.Sprint(f.history("ada"), f.counts())
	if strings.Contains(got, key) || strings.Contains(got, jwt) || !strings.Contains(got, id+"_redacted@host") {
		t.Errorf("got %s", got)
	}
}
