package spec_test

import (
	"fmt"
	"strings"
	"testing"
)

func TestMistakesAreErrors(t *testing.T) {
	rules := func(rules string) string { return prefixes["stops"] + "    rules: [" + rules + "]" }
	const large = "{name: a, when: cents > 5, then: review}, "
	for source, want := range map[string]string{
		rules("{name: a, when: cents > 5, then: declin}"):                        `did you mean "decline"`,
		rules("{name: a, when: cents > 5, then: deny}"):                          "is not a stop",
		rules("{name: a, when: m > 80, then: decline}"):                          "never matches",
		rules("{name: a, when: 'cents < 0 || cents / 0 > 1', then: decline}"):    "divides by zero",
		rules(large + "{name: b, when: cents > 9, then: decline}"):               "never decides",
		rules(large + "{name: b, when: cents > 9, then: decline, shadow: true}"): "<nil>",
		spend + "actors: {counter: {file: helper.star}}":                         "name a helper _fee",
	} {
		_, _, err := parse(source)
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s\ngot %v, want %s", source, err, want)
		}
	}
}

func TestUncalledListenerOnlyWarns(t *testing.T) {
	_, warnings, err := parse(spend + "actors: {counter: {file: counter.star}}")
	if err != nil || !strings.Contains(fmt.Sprint(warnings), "no event calls on_payment") {
		t.Errorf("got %v, %v", warnings, err)
	}
}

func TestBlockedKeyGetsAStop(t *testing.T) {
	s, _, err := parse(spend + "decide: {payment: {stops: [deny], rules: [{name: a, when: cents > 5, then: deny}]}}")
	if err != nil || s.Decide[0].Blocked != "deny" {
		t.Errorf("got %v, %v", s.GetDecide(), err)
	}
}
