package dropped

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
)

const file = `
app: a
events:
  pay: {fields: {user: string, fp: {type: string, from: card.fp}, items: [{sku: string}], x: {type: int, from: n.0}}}
entities: {user: {key: user, features: {n: {count: pay}}}}
`

type collector struct {
	Names
	event *plan.Event
}

func newCollector(t testing.TB) *collector {
	s, err := spec.Parse(file)
	if err != nil {
		t.Fatal(err)
	}
	app, err := plan.Draft(s)
	if err != nil {
		t.Fatal(err)
	}
	return &collector{event: app.Active.Event("pay")}
}

func (c *collector) send(owner, text string) {
	_, shape := Filter(text, c.event)
	c.Add(text, shape, owner, c.event)
}

func TestNames(t *testing.T) {
	for text, want := range map[string]string{
		`{ "user": "u", "card": {"fp": "f"} }`:                         "",
		`{"cvc":1,"cardNumber":2,"line2":3,"$schema":4,"größe":5}`:     "$schema cardNumber cvc größe line2",
		`{"friends":{"ann":1},"card":{"fp":1,"cvc":2}}`:                "card.cvc friends",
		`{"items":[{"sku":"s","note":"n"}],"n":[1,2]}`:                 "items.note n.*",
		`{"ann@example.com":1,"4111111111111111":2,"2026-01-02":3}`:    "*",
		`{"Ann Lee":1,"cus_9s6XKzkNRi":2,"u123":3,"a\n":4,"":5}`:       "*",
		`{"` + strings.Repeat("a", 41) + `":1}`:                        "*",
		`{"ann":1,"user":"ann","card":{"ann":1,"fp":"f","x@y.org":2}}`: "* card.*",
	} {
		c := newCollector(t)
		for i := range minOwners {
			c.send(fmt.Sprint(i), text)
		}
		c.shapes, c.found = map[uint64]int{}, map[string]bool{} // forgets what the first owners have added
		c.send("last", text)
		if got := strings.Join(c.Found(), " "); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestNestedNameNeedsThreeOwners(t *testing.T) {
	c := newCollector(t)
	for _, owner := range []string{"a", "a", "b", "a", "b"} {
		c.send(owner, `{"card":{"fp":1,"ann":2}}`)
	}
	before := c.Take()
	c.send("c", `{"card":{"fp":1,"ann":2}}`)
	if got := fmt.Sprint(before, c.Take()); got != "[card.*] [card.ann]" {
		t.Errorf("got %s", got)
	}
}

func TestRareNameIsFoundAndReportedAgainLater(t *testing.T) {
	c := newCollector(t)
	reports := 0
	for range 2 * repeatAfter {
		for range 2 * eventsPerShape {
			c.send("a", `{"note":1}`)
		}
		c.send("a", `{"note":1,"cvc":1}`)
		if names := c.Take(); names != nil {
			reports++
			if fmt.Sprint(names) != "[cvc note]" {
				t.Errorf("got %v", names)
			}
		}
	}
	if reports != 2 {
		t.Errorf("got %d reports", reports)
	}
}

func TestEndlessNamesAreBounded(t *testing.T) {
	c := newCollector(t)
	word := strings.NewReplacer("0", "a", "1", "b", "2", "c", "3", "d", "4", "e", "5", "f", "6", "g", "7", "h", "8", "i")
	for i := range 5000 {
		c.send(fmt.Sprint(i), fmt.Sprintf(`{"x%s":1,"card":{"x%[1]s":1}}`, word.Replace(fmt.Sprint(i))))
		if len(c.found) > MaxNames || len(c.shapes) > maxShapes || len(c.candidates) > maxCandidates {
			t.Fatalf("got %d names, %d shapes and %d candidates", len(c.found), len(c.shapes), len(c.candidates))
		}
		if i%100 == 99 {
			c.Take()
		}
	}
	if got := c.Found(); len(got) != MaxNames || got[0] != Unlisted {
		t.Errorf("got %v", got)
	}
}

const payment = `{"user":"u","card":{"fp":"f","cvc":"737","number":"4111111111111111"},"note":"n"}`

func TestKnownShapeAllocatesNothing(t *testing.T) {
	c := newCollector(t)
	for range eventsPerShape {
		c.send("a", payment)
	}
	_, shape := Filter(payment, c.event)
	if n := testing.AllocsPerRun(100, func() { c.Add(payment, shape, "a", c.event, c.event) }); n > 0 {
		t.Errorf("got %v allocations", n)
	}
}

func BenchmarkEvent(b *testing.B) {
	c := newCollector(b)
	b.Run("filter", func(b *testing.B) {
		for b.Loop() {
			plan.OnlyDeclared(payment, c.event)
		}
	})
	b.Run("filter and names", func(b *testing.B) {
		for b.Loop() {
			c.send("a", payment)
		}
	})
}
