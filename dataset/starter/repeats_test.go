package starter

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/grains/app/spec"
)

// recommend returns a generated app, which must have no warnings and fit every row.
func recommend(t *testing.T, file, catalog string) string {
	t.Helper()
	r := NewRecommender(Choices{})
	events, err := r.Read(t.Context(), strings.NewReader(file), dataset.Options{})
	if err == nil && catalog != "" {
		events.Close()
		events, err = r.ReadCatalog(t.Context(), strings.NewReader(catalog), dataset.Options{})
	}
	if err != nil {
		t.Fatal(err)
	}
	defer events.Close()
	_, warnings, err := spec.Check(r.Source(), nil)
	if err != nil || len(warnings) > 0 || events.Bad > 0 {
		t.Fatalf("%v, %v, %d bad rows\n%s", err, warnings, events.Bad, r.Source())
	}
	return r.Source()
}

// visits gives each user the products that the letters name, some minutes apart.
func visits(name string, users int, products string, minutes int) string {
	var b strings.Builder
	for user := range users {
		for i, product := range products {
			fmt.Fprintf(&b, "%s,%s%d,%c\n", minute(i*minutes), name, user, product)
		}
	}
	return b.String()
}

func TestExcludeFollowsTheRepeats(t *testing.T) {
	for name, c := range map[string]struct {
		rows     string
		percent  int
		excludes bool
	}{
		"films":        {visits("u", 9, "abcde", 60), 0, true},
		"groceries":    {visits("u", 9, "abcab", 60), 50, false},
		"comparisons":  {visits("u", 9, "abcab", 1), 50, false},
		"subscription": {visits("u", 9, "aaa", 1440), 100, false},
		"reloads":      {visits("u", 9, "aabbc", 1), 0, true},
		"one order":    {visits("u", 9, "abcab", 0), 0, true},
		"single rows":  {visits("u", 9, "a", 1), 0, true},
		"one bot":      {visits("u", 300, "abcde", 1) + visits("bot", 1, strings.Repeat("ab", 500), 1), 7, true},
	} {
		source := recommend(t, "time,user,product\n"+c.rows, "")
		wantText(t, source, fmt.Sprintf(": %d%% of later rows", c.percent))
		if strings.Contains(source, "exclude: user.seen") != c.excludes {
			t.Errorf("%s:\n%s", name, source)
		}
	}
}

func TestLowRatingsStayExcludedDespiteRepeats(t *testing.T) {
	file := "time,user,product,rating\n" + strings.ReplaceAll(visits("u", 3, "abab", 60), "\n", ",5\n")
	wantText(t, recommend(t, file, ""), "exclude: user.disliked", "rating < 4")
}

func TestRepeatCounterSamplesUsers(t *testing.T) {
	c := repeatCounter{users: map[uint64]*userHistory{}}
	for at, product := range []uint64{1, 2, 1} {
		for user := range 3 * maxUsers {
			c.add(xxhash.Sum64String(fmt.Sprint(user)), product, int64(at))
		}
	}
	if len(c.users) > maxUsers || c.percent() != 50 {
		t.Errorf("%d users, %d%% repeats", len(c.users), c.percent())
	}
}
