package apptest

import (
	"strings"
	"testing"
)

const store = `
app: store
edition: 2
events:
  catalog: {fields: {item: int, price: int}}
  home: {fields: {id: string, visitor: string}, id: id}
entities:
  visitor: {key: visitor, features: {lists: {count: home}}}
  item: {key: item, features: {price: {last: catalog.price}, shows: {count: home_shown}, clicks: {count: clicked}}}
labels: {clicked: {of: home_shown}}
rank: {home: {each: item, from: request, where: item.price < 4, score: {dear: item.price}}}
tests:
  one:
  - {send: catalog, with: {item: $n, price: $n}, repeat: 4}
`

// failure returns the problem of some further steps, or their first difference.
func failure(t *testing.T, steps string) string {
	s, examples, err := parse(t, store+"  - "+steps)
	if err != nil {
		return err.Error()
	}
	result, err := Run(t.Context(), s, nil, examples[0])
	if err != nil {
		t.Fatal(err)
	}
	if result.Passed {
		return ""
	}
	return result.Differences[0].Name + " is " + string(result.Differences[0].Got)
}

func TestRankCountsItemsAndLabels(t *testing.T) {
	got := failure(t, `{send: clicked_label, with: {id: h, item: 2}}
  - {rank: home, with: {id: h, items: [1, 2, 3, 4], limit: 2}, repeat: 2, expect: {items: [3, 2], variant: dear}}
  - {send: clicked_label, with: {id: h, item: $n}, repeat: 3}
  - {rank: home, with: {items: [3]}, repeat: 2}
  - {rank: home, with: {items: [3], limit: 0}, expect: {refused: limit}}
  - {get: item, key: 1, expect: {features: {shows: 0, clicks: 0}}}
  - {get: item, key: 2, expect: {features: {shows: 1, clicks: 1}}}
  - {get: item, key: 3, expect: {features: {shows: 3, clicks: 1}}}`)
	if got != "" {
		t.Error(got)
	}
}

func TestRankCurrentItems(t *testing.T) {
	pass(t, strings.Replace(store, "from: request", "from: {current: item.price}", 1)+`
  - {send: catalog, with: {item: 2, price: 9}}
  - {rank: home, with: {}, expect: {items: [3, 1]}}`)
}

func TestRankFailures(t *testing.T) {
	for step, want := range map[string]string{
		"{rank: home, with: {items: [1, 2]}, expect: {items: [1, 2]}}": `items is ["2","1"]`,
		"{rank: home, with: {}, expect: {items: []}}":                  "ranks only the caller's items",
		"{rank: home, with: {}, expect: {variant: deer}}":              `did you mean "dear"?`,
		"{rank: catalog, with: {}}":                                    "unknown ranked event",
		"{send: home, with: {}}":                                       "write {rank: home",
		"{send: home_shown, with: {}}":                                 "write {rank: home",
	} {
		if got := failure(t, step); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", step, got, want)
		}
	}
}
