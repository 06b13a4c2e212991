package warning

import (
	"fmt"
	"strings"
	"testing"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func TestWarningsOfAmounts(t *testing.T) {
	const file = `
app: a
edition: 2
events:
  pay: {fields: {id: string, card: string, cents: int, currency: string}, id: id}
  news: {fields: {id: string, pay: string, cents: int}, id: id}
lists: {rates: {type: string, columns: {eur: double}}}
labels: {failed: {of: pay}, refund: {of: pay, by: news.pay, amount: news.cents}}
entities: {card: {key: card, features: {spent: {sum: pay.cents%s}, freed: {sum: refund.amount%s}}}}
derive: {euros: "cents * lists.rates[currency].eur", room: 500 - card.spent + card.freed}
decide: {pay: {rules: [{name: r, when: "%s", then: decline}]}}
`
	const both, limit = ", outcome: approve, unless: failed", "card.spent - card.freed + cents > 500"
	for _, c := range []struct{ spent, freed, when, want string }{
		{both, "", limit, "{outcome: [approve], unless: failed}"},
		{both, ", outcome: approve", limit, "{unless: failed}"},
		{both, ", outcome: decline, unless: failed", limit, "{outcome: [approve]}"},
		{", unless: failed", "", "currency == 'usd' && euros > room", "{unless: failed}"},
		{", over: 1d, ahead: 1d, where: cents > 0", ", over: 30d", limit, `{over: 1d, ahead: 1d, where: "cents > 0"}`},
		{both, both, limit, ""},
		{"", "", limit, ""},
		{both, "", "card.spent + card.freed + cents > 500", ""},
		{both, "", "card.freed > 500", ""},
	} {
		warnings := OfVersion(&pb.App{}, resolve(t, &pb.App{}, fmt.Sprintf(file, c.spent, c.freed, c.when)))
		if _, got, _ := strings.Cut(strings.Join(warnings, ""), "; give card.freed "); got != c.want {
			t.Errorf("%+v: got %q", c, warnings)
		}
	}
}
