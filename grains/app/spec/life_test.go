package spec_test

import (
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/spec"
)

const lifeSource = `app: shop
edition: 2
events:
  pay: {fields: {id: string, card: string, device: string, cents: int}, id: id}
  update: {fields: {pay: string, at: time, total: double, card: string}, time: at}
labels:
  failed: {of: pay, by: update.pay, where: total < 0}
  refund: {of: pay, by: update.pay, amount: update.total, running: true}
  abuse: {of: pay}
  other: {of: pay}
derive: {twice: 2 * cents, name: "card + '!'", loop: card.tested * 2}
entities:
  card: {key: card, features: {tested: {count: pay}}}
  device: {key: device, features: {n: {count: pay}, seen: {last: pay.card, n: 2}}}
models: {m: {file: unnamed, inputs: [cents, twice]}, dark: {file: unnamed, inputs: [cents, twice], shadow: true}}
decide: {pay: {}}
`

func withFeature(feature string) string {
	return strings.Replace(lifeSource, "tested: {count: pay}", "tested: "+feature, 1)
}

func TestLifeKeysHaveTypes(t *testing.T) {
	for feature, want := range map[string]string{
		"{sum: pay.twice, unless: failed}": "int",
		"{avg: pay.twice, over: 1d}":       "double",
		"{distinct: pay.name}":             "int",
		"{max: pay.device.n}":              "int",
		"{max: pay.m}":                     "double",
		"{sum: refund.amount}":             "double",
	} {
		s, _, err := parse(withFeature(feature))
		if err != nil {
			t.Fatalf("%s: %v", feature, err)
		}
		f := s.Entities[0].Features[0]
		if spec.TypeName(f.Type) != want || "{"+spec.Describe(f)+"}" != feature {
			t.Errorf("%s: got %s of type %v, want %s", feature, spec.Describe(f), f.Type, want)
		}
	}
}

func TestLifeKeysNameTheirProblems(t *testing.T) {
	additive := strings.Replace(withFeature("{sum: refund.amount}"), ", running: true", "", 1)
	for source, want := range map[string]string{
		withFeature("{max: pay.cents, unless: failed}"):                  "only to count, sum and avg",
		withFeature("{count: pay, unless: faild}"):                       `did you mean "failed"`,
		withFeature("{count: update, unless: failed}"):                   "failed is a label of pay",
		withFeature("{count: abuse, unless: failed}"):                    "not to the label abuse",
		withFeature("{count: pay, unless: [failed, abuse]}"):             "unless takes one label",
		withFeature("{sum: refund.total}"):                               "write refund.amount",
		additive:                                                         "update has no id",
		withFeature("{max: refund.amount}"):                              "only sum",
		withFeature("{sum: failed.amount}"):                              "has no amount",
		withFeature("{count: refund, rule: r}"):                          "not to the label refund",
		withFeature("{sum: refund.amount, unless: refund}"):              "every amount of refund",
		withFeature("{sum: pay.name}"):                                   "has the type string",
		withFeature("{distinct: pay.device.seen}"):                       "has the type list",
		withFeature("{sum: pay.loop}"):                                   "depends on this feature",
		withFeature("{max: pay.card.tested}"):                            "depends on this feature",
		withFeature("{max: pay.device.m}"):                               "pay events have no device.m",
		withFeature("{sum: update.twice}"):                               "update events have no twice",
		withFeature("{distinct: update.name}"):                           "update has none; add it to decide",
		withFeature("{max: pay.dark}"):                                   "is a shadow model",
		strings.Replace(lifeSource, "refund:", "update:", 1):             "could be the label's or the event's",
		strings.Replace(lifeSource, "amount: update.total, ", "", 1):     "add amount",
		strings.Replace(lifeSource, "by: update.pay, where", "where", 1): "add by, or remove where",
	} {
		_, _, err := parse(source)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestReviewsKeepOneLabelThatNoModelLearns(t *testing.T) {
	for source, want := range map[string]string{
		lifeSource: "abuse",
		strings.Replace(lifeSource, "other:", "fraud:", 1):                                      "fraud",
		strings.Replace(lifeSource, "models: {", "models: {own: {learn: other}, ", 1):           "other",
		strings.NewReplacer("abuse: {of: pay}", "", "other: {of: pay}", "").Replace(lifeSource): "",
	} {
		s, _, err := parse(source)
		got := ""
		for _, label := range s.GetLabels() {
			if !label.Fact {
				got += label.Name
			}
		}
		if err != nil || got != want {
			t.Errorf("%q have trainers, want %q; %v", got, want, err)
		}
	}
}
