package document_test

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/document"
	pb "github.com/granary-dev/granary/proto/granary/actor/v1"
)

func TestEqualValuesHaveEqualText(t *testing.T) {
	for text, want := range map[string]string{
		` { "b" : 1, "a\u0062": "\u00e9\t\/" } `: `{"ab":"é\u0009/","b":1}`,
		`[-0, 2.50, 1e3, 1E30, 1e-7]`:            `[0,2.5,1000.0,1e+30,1e-07]`,
		`123456789012345678901234567890`:         `123456789012345678901234567890`,
		`[{},[],null,true,"\"\\\n"]`:             `[{},[],null,true,"\"\\\n"]`,
	} {
		n, err := document.Parse(text)
		if err != nil || document.JSON(n) != want {
			t.Errorf("%s: got %v, %v; want %s", text, n, err, want)
		}
	}
}

func TestBadJSONIsRefused(t *testing.T) {
	for text, want := range map[string]string{
		`{"a":1,"\u0061":2}`:     `"a" is given twice`,
		`{"a":1} x`:              "invalid JSON",
		``:                       "invalid JSON",
		"\"\xff\"":               "not UTF-8",
		`1e999`:                  "too large",
		strings.Repeat("9", 400): "more than 300 digits",
		strings.Repeat("[", 33) + strings.Repeat("]", 33): "more than 32 levels",
	} {
		_, err := document.Parse(text)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: got %v, want %q", text, err, want)
		}
	}
}

func TestChangeAtAMissingPathFails(t *testing.T) {
	for _, c := range []*pb.Change{
		{Json: "1"},
		{Path: []string{"b"}, Json: "1"},
		{Path: []string{"a", "1"}, Operation: pb.Operation_OPERATION_REMOVE},
		{Path: []string{"a", "2"}, Operation: pb.Operation_OPERATION_INSERT, Json: "1"},
		{Path: []string{"a", "0", "0"}, Operation: pb.Operation_OPERATION_INSERT, Json: "1"},
		{Path: []string{"b"}, Operation: pb.Operation_OPERATION_CLEAR},
	} {
		root, _ := document.Parse(`{"a":[1]}`)
		_, err := document.Apply(root, c)
		if err == nil {
			t.Errorf("%v was applied, and gave %s", c, document.JSON(root))
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(`{"b":[1,2.5,{"":null}],"a":"\ud83d\ude00\u0000"}`)
	f.Add(`["\ud800","\udc00\u0041","\ud800\u0041"]`)
	f.Fuzz(func(t *testing.T, text string) {
		n, err := document.Parse(text)
		if err != nil {
			return
		}
		canonical := document.JSON(n)
		again, err := document.Parse(canonical)
		if err != nil || document.JSON(again) != canonical {
			t.Fatalf("%s is not read back: %v", canonical, err)
		}
		var want, got any
		if json.Unmarshal([]byte(text), &want) == nil && json.Unmarshal([]byte(canonical), &got) == nil &&
			!reflect.DeepEqual(got, want) {
			t.Fatalf("%s became %s", text, canonical)
		}
	})
}
