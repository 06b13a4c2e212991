package plan

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
)

const enveloped = `
app: a
edition: 2
events:
  e:
    store: declared
    fields:
      card: {type: string, from: [after.card.token, card]}
      sku: {type: string, from: items.1.sku}
      tags: [string]
      lines: [{cents: {type: int, from: price.cents}}]
entities:
  card: {key: card, features: {n: {count: e}}}
`

var declaredParts = map[string]string{
	`{"x":1, "c\u0061rd": "a" ,"y":{"card":2}}`:                  `{"c\u0061rd":"a"}`,
	`{"before":{"x":1},"after":{"card":{"x":1,"token":"t"}}}`:    `{"after":{"card":{"token":"t"}}}`,
	`{"after":{"card":{"token":"t"}},"card":{"x":1}}`:            `{"after":{"card":{"token":"t"}},"card":{}}`,
	`{"after":{"card":"4242"},"items":[{"sku":1}]}`:              `{}`,
	`{"items":[{"sku":"a"},{"sku":"b","x":1},{"sku":"c"}]}`:      `{"items":[null,{"sku":"b"}]}`,
	`{"tags":["a",null,{"x":1}],"lines":[]}`:                     `{"tags":["a",null,{}],"lines":[]}`,
	`{"lines":[{"price":{"cents":1,"x":1},"x":1},{"price":12}]}`: `{"lines":[{"price":{"cents":1}},{}]}`,
}

func TestOnlyDeclared(t *testing.T) {
	e := compileText(t, enveloped).Event("e")
	for text, want := range declaredParts {
		if got := OnlyDeclared(text, e); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func FuzzOnlyDeclared(f *testing.F) {
	e := compileText(f, enveloped).Event("e")
	for text := range declaredParts {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		Fingerprint("e", text) // a shard computes it for any text
		if !strings.HasPrefix(text, "{") || !json.Valid([]byte(text)) {
			return
		}
		kept := OnlyDeclared(text, e)
		if !json.Valid([]byte(kept)) || !reflect.DeepEqual(e.Read(kept), e.Read(text)) || OnlyDeclared(kept, e) != kept {
			t.Errorf("kept %s", kept)
		}
	})
}
