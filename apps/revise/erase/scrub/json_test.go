package scrub

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/tidwall/gjson"
)

func isAda(_ []string, value gjson.Result) bool { return Spelling(value) == "ada" }

func TestJSONEditorKeepsAllElse(t *testing.T) {
	for text, want := range map[string]string{
		`{ "user": "bob" }`:                   `{ "user": "bob" }`,
		`{"user":" \u0061da","n":1.50}`:       `{"n":1.50}`,
		`{"user":"ada","user":"ada"}`:         `{}`,
		`{"to":["ada","bob"],"x":{ "y": 1 }}`: `{"to":[null,"bob"],"x":{ "y": 1 }}`,
		`"ada"`:                               `null`,
	} {
		if got := (jsonEditor{removes: isAda}).edit(text); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func values(text string) (all []string) {
	EachValue(text, func(_ []string, value gjson.Result) { all = append(all, Spelling(value)) })
	return all
}

func FuzzJSONEditor(f *testing.F) {
	f.Add(`{"a":["ada",{"":"ada","b":null}],"c\"":-1e3,"d":[[]]}`)
	f.Add(` [true, "ada ", {"ada":"bob"}]`)
	f.Fuzz(func(t *testing.T, text string) {
		edited := jsonEditor{removes: isAda}.edit(text)
		if !json.Valid([]byte(text)) {
			return
		}
		want := slices.DeleteFunc(values(text), func(value string) bool { return value == "ada" })
		if !json.Valid([]byte(edited)) || !slices.Equal(values(edited), want) {
			t.Errorf("%s became %s", text, edited)
		}
	})
}
