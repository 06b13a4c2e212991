package starter

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
)

// activity returns keys below n, of which some are much more active than others.
func activity(random *rand.Rand, n int) func() int {
	keys := random.Perm(n)
	return func() int { return keys[int(float64(n)*math.Pow(random.Float64(), 3))] }
}

func TestNumberIsAKeyOrAReportedInput(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, c := range []struct {
		name  string
		value func() int
		isKey bool
	}{
		{"few keys", activity(random, 200), true},
		{"rarely repeated keys", activity(random, 9000), true},
		{"account numbers", func() int { return 40_000_000 + 977*random.IntN(60) }, true},
		{"skewed", func() int { return int(300 * math.Exp(random.NormFloat64())) }, false},
		{"bell-shaped", func() int { return int(5000 + 400*random.NormFloat64()) }, false},
		{"uniform", func() int { return random.IntN(360) }, false},
		{"mostly zero", func() int { return random.IntN(2) * random.IntN(200) }, false},
		{"prices", func() int { return 100*int(40*random.ExpFloat64()) + 99 }, false},
		{"stars", func() int { return 1 + random.IntN(5) }, false},
	} {
		file := rows("user,x,bad", 6000, func(i int) string { return fmt.Sprintf("u%d,%d,%t", i%70, c.value(), i%9 == 0) })
		d, app := draft(t, file, Choices{Label: "bad"})
		isKey, isInput := spec.Index(app.Entities, "x") >= 0, slices.Contains(app.Models[0].Inputs, "x")
		guess := map[bool]string{true: `not quantities: "x"`, false: `not ids: "x"`}[c.isKey]
		if isKey != c.isKey || isInput == c.isKey || !strings.Contains(d.Source(""), guess) {
			t.Errorf("%s: key %t, input %t, guesses %q", c.name, isKey, isInput, d.Guesses)
		}
	}
}

func TestSides(t *testing.T) {
	for _, c := range []struct {
		header, format string
		first, second  int
		choices        Choices
		want           string
	}{
		{"geber,nehmer", "k%d,k%d", 200, 300, Choices{}, "geber nehmer"},
		{"geber,nehmer", "%d,%d", 200, 200, Choices{}, "geber nehmer"},
		{"to_account,from_account", "%d,%d", 100, 300, Choices{}, "from_account to_account"},
		{"inviter,invitee", "%d,%d", 100, 150, Choices{}, "inviter invitee"},
		{"user,shop", "%d,%d", 200, 200, Choices{}, ""},
		{"leser,buch", "%d,%d", 200, 120, Choices{}, ""},
		{"sender,receiver", "a%d,b%d", 200, 200, Choices{}, ""},
		{"sender,receiver", "%d,%d", 200, 200, Choices{Entities: []string{"sender", "receiver"}}, ""},
		{"pair,party", "%d,%d", 5, 5, Choices{Roles: []string{"party", "pair"}}, "party pair"},
	} {
		random := rand.New(rand.NewPCG(1, 2))
		first, second := activity(random, c.first), activity(random, c.second)
		c.choices.Label = "bad"
		_, app := draft(t, rows(c.header+",amount,bad", 5000, func(i int) string {
			return fmt.Sprintf(c.format+",9.5,%t", first(), second(), i%9 == 0)
		}), c.choices)
		if got := strings.Join(spec.Names(app.Entities[0].Roles), " "); got != c.want {
			t.Errorf("%s as %s: got the roles %q, want %q", c.header, c.format, got, c.want)
		}
		from, to, joined := strings.Cut(c.want, " ")
		for _, input := range []string{from + ".in_rate_all", to + ".out_avg_all", "reverse.count_all"} {
			if joined && !slices.Contains(app.Models[0].Inputs, input) {
				t.Errorf("%s: %s is no input", c.header, input)
			}
		}
	}
}

func TestAddressesAreFoundByTheirValues(t *testing.T) {
	_, app := draft(t, rows("kontakt,herkunft", 200, func(i int) string {
		if i == 7 {
			return "nobody,hidden"
		}
		return fmt.Sprintf("u%d@mail.example,192.0.2.%d", i, i%9)
	}), Choices{})
	if got := fmt.Sprint(spec.Names(app.Entities)); got != "[kontakt herkunft kontakt_domain herkunft_net]" {
		t.Fatalf("got the entities %s", got)
	}
	p, err := plan.Draft(app)
	if err != nil {
		t.Fatal(err)
	}
	row := p.Event("event").Read(`{"kontakt": "Ada@Mail.Example", "herkunft": "2001:db8:1:2::3"}`)
	if got := fmt.Sprint(row[2:]); got != "[mail.example 2001:db8:1::/48]" {
		t.Errorf("got the keys %s", got)
	}
}

func TestWideFileFitsAModel(t *testing.T) {
	var keys []string
	for i := range 200 {
		keys = append(keys, fmt.Sprint("c", i))
	}
	file := rows("sender,receiver,email,ip,time,amount,bad,"+strings.Join(keys, ","), 40, func(i int) string {
		return fmt.Sprintf("a%d,a%d,u%[1]d@mail.example,192.0.2.%[1]d,%[3]s,9.5,%t", i%20, i%19, minute(i), i%9 == 0) +
			strings.Repeat(",7", len(keys))
	})
	draft(t, file, Choices{Label: "bad"})
	draft(t, file, Choices{Label: "bad", Entities: keys[:spec.MaxEntities]})
	draft(t, file, Choices{Label: "bad", Roles: []string{"sender", "receiver"}, Entities: keys[:spec.MaxEntities-4]})
}
