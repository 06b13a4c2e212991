package apps_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/internal/apps"
)

// keyedBy returns a file whose owner has a key. The feature all is new in each revision, so it counts the stored sales.
func keyedBy(key string, revision int) string {
	return fmt.Sprintf(`
app: a
events:
  sale: {fields: {card: string, login: string, shop: string, lower: {type: string, value: card.lowerAscii()}}}
entities:
  person: {key: %s, features: {n: {count: sale}}}
  shop: {key: shop, features: {all: {count: sale, where: shop != "%d"}}}
`, key, revision)
}

func purchase(card, login string) string {
	return fmt.Sprintf(`{"card":%q,"login":%q,"shop":"x"}`, card, login)
}

func (r *rig) change(source string) {
	r.t.Helper()
	r.apply(source)
	r.fill(nil)
}

func TestDeletingANewKeySparesAnEqualOldKey(t *testing.T) {
	r := newLabelRig(t, 2, keyedBy("card", 0))
	r.send(purchase("7", "ada"))
	r.change(keyedBy("login", 0))
	r.send(purchase("8", "7"))
	r.delete("person", "7")
	r.change(keyedBy("login", 1))
	r.want("all", 1, "x")

	// The old keys return with their definition.
	r.change(keyedBy("card", 1))
	r.delete("person", "7")
	r.change(keyedBy("card", 2))
	r.want("all", 0, "x")
}

func TestAnEntityThatIsAddedAgainSparesItsOldKeys(t *testing.T) {
	r := newLabelRig(t, 1, keyedBy("card", 0))
	r.send(purchase("7", "ada"))
	r.apply(strings.Replace(keyedBy("card", 0), "person:", "# person:", 1))
	r.change(keyedBy("login", 0))
	r.delete("person", "7")
	r.change(keyedBy("login", 1))
	r.want("all", 1, "x")
}

func TestDeletionErasesAnOldKeyOfTheSamePerson(t *testing.T) {
	r := newLabelRig(t, 2, keyedBy("card", 0))
	r.send(purchase("ada", "1"), purchase("bob", "2"))
	r.change(keyedBy("lower", 0))
	r.send(purchase("ADA", "1"))
	r.delete("person", "ada")
	r.change(keyedBy("lower", 1))
	r.want("all", 1, "x")
}

func TestKeysOfAllGenerationsExpire(t *testing.T) {
	withTTL := func(key string) string { return keyedBy(key+", ttl: 30d", 0) }
	r := newLabelRig(t, 1, withTTL("card"))
	r.send(purchase("7", "ada"))
	r.change(withTTL("login"))
	grains := []string{"granary.entity/a/person/7", "granary.entity/a/person@1/ada"}
	if !r.exists(grains[0]) || !r.exists(grains[1]) {
		t.Fatalf("one of %v is missing", grains)
	}
	r.ahead.Add(int64(31 * 24 * time.Hour))
	r.send(`{"shop":"x"}`) // moves the journal time
	r.must(apps.Cleaner{Service: r.Service, Time: r.retentionTime}.Sweep(t.Context(), 1))
	if r.exists(grains[0]) || r.exists(grains[1]) {
		t.Errorf("one of %v has outlived its TTL", grains)
	}
}

func (r *rig) retentionTime(context.Context) (int64, error) { return r.Now().UnixMicro(), nil }
