package spec

import (
	"fmt"
	"strings"
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// impliedIn lists the required fields with "!", and those that must not be negative with "+".
func impliedIn(prefix string, fields []*appv1.Field) (all []string) {
	for _, f := range fields {
		if f.RequiredBy != "" && f.Required {
			all = append(all, prefix+f.Name+"!")
		}
		if f.SummedBy != "" {
			all = append(all, prefix+f.Name+"+")
		}
		all = append(all, impliedIn(prefix+f.Name+".", f.Members)...)
	}
	return all
}

func TestStoppingRulesImplyDemands(t *testing.T) {
	const file = `
app: a
events:
  pay:
    fields: {id: string, at: time, card: string, cents: int, email: string, items: [{units: int}],
      tip: {type: int, required: false}, change: {type: int, signed: true},
      domain: {type: string, value: "email.split('@')[1]"}}
    id: id
    time: at
  line: {each: pay.items}
  login: {fields: {card: string, town: string}}
labels: {fraud: {of: pay}}
entities: {card: {key: card, features: {f: {%s}}}}
derive: {twice: cents * 2}
models: {risk: {learn: fraud}}
decide: {pay: {rules: [%s]}}
`
	stop := func(when string) string { return fmt.Sprintf("{name: r, when: %q, then: decline}", when) }
	const count, sum = "count: pay", "sum: pay.cents"
	for _, c := range []struct{ feature, rules, want string }{
		{sum, stop("card.f + cents > 9"), "pay.card! pay.cents! pay.cents+"},
		{"sum: pay.twice", stop("card.f > 9"), "pay.card! pay.cents! pay.cents+"},
		{"sum: pay.tip", stop("card.f + tip > 9"), "pay.card! pay.tip+"},
		{"sum: pay.change", stop("card.f > 9"), "pay.card! pay.change!"},
		{"sum: line.units", stop("card.f > 9"), "pay.card! pay.items.units! pay.items.units+"},
		{"sum: pay.items.units", stop("card.f > 9"), "pay.card! pay.items! pay.items.units+"},
		{"distinct: login.town", stop("card.f > 9"), "pay.card! login.town!"},
		{"distinct: pay.email, where: has(email)", stop("card.f > 9"), "pay.card!"},
		{"count: login, where: town == 'x'", stop("card.f > 9"), "pay.card! login.town!"},
		{"count: pay.email", stop("card.f > 9"), "pay.card!"},
		{count, stop("twice > 9"), "pay.cents!"},
		{count, stop("domain == 'x'"), "pay.email!"},
		{count, stop("at.getHours() < 5"), ""},
		{count, stop("risk > 0.5"), ""},
		{count, stop("has(email) && email == 'x'"), ""},
		{count, stop("has(card) && card.f > 9"), ""},
		{count, stop("has(card.f) && card.f > 9"), ""},
		{"max: pay.cents", stop("has(card.f) && card.f > 9"), "pay.card!"},
		{sum, stop("has(cents) && card.f + cents > 9"), "pay.card! pay.cents+"},
		{count, "{name: g, when: '!has(card)', then: review}, " + stop("card.f > 9"), ""},
		{count, "{name: g, when: 'has(cents) && cents > 99', then: review}, " + stop("cents > 9"), "pay.cents!"},
		{count, "{name: p, when: cents > 9, points: 5}, " + stop("points > 1"), "pay.cents!"},
		{count, "{name: p, when: cents > 9, points: -5}, " + stop("points > 1"), ""},
		{sum, "{name: r, when: card.f + cents > 9, then: review}", ""},
		{sum, "{name: r, when: card.f + cents > 9, then: decline, shadow: true}", ""},
	} {
		s, err := Parse(fmt.Sprintf(file, c.feature, c.rules))
		if err != nil {
			t.Fatal(c, err)
		}
		var got []string
		for _, e := range s.Events {
			got = append(got, impliedIn(e.Name+".", e.Fields)...)
			if left := impliedIn("", WithoutImplied(e.Fields)); left != nil {
				t.Errorf("%+v: WithoutImplied keeps %v", c, left)
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
