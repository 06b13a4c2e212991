package plan

import (
	"strconv"
	"testing"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func TestAnIDDoesNotChooseTheHoldout(t *testing.T) {
	choose := func(secret string, in Input) map[int]bool {
		v := compileText(t, heldOut)
		if secret != "" {
			v.Salt = &pb.Salt{Secret: []byte(secret), FirstVersion: 3}
		}
		draft, err := v.Redraft()
		if err != nil {
			t.Fatal(err)
		}
		chosen := map[int]bool{}
		for i := range 10_000 {
			in.ID = strconv.Itoa(i)
			if draft.Event("e").Decider.holdsOut(in) {
				chosen[i] = true
			}
		}
		return chosen
	}
	const ada = "a/card/ada"
	unsalted, salted := choose("", Input{}), choose("s", Input{Owner: ada})
	for name, c := range map[string]struct {
		a, b map[int]bool
		same bool
	}{
		"without the salt":      {salted, unsalted, false},
		"another salt":          {salted, choose("t", Input{Owner: ada}), false},
		"another owner":         {salted, choose("s", Input{Owner: "a/card/bob"}), false},
		"decided with the salt": {salted, choose("s", Input{Owner: ada, DecidedBy: 3}), true},
		"decided before it":     {unsalted, choose("s", Input{Owner: ada, DecidedBy: 2}), true},
		"unowned":               {choose("s", Input{Owner: "a/_events/0"}), choose("s", Input{Owner: "a/_events/7"}), true},
	} {
		shared := 0
		for id := range c.a {
			if c.b[id] {
				shared++
			}
		}
		if len(c.b) < 900 || len(c.b) > 1100 || c.same && shared != len(c.a) || !c.same && shared > 150 {
			t.Errorf("%s: %d and %d ids are held out, and %d by both", name, len(c.a), len(c.b), shared)
		}
	}
}
