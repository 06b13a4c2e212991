package spec_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const aliasApp = `app: shop
events:
  pay: {fields: {id: int, card: string}, id: id}
  result:
    fields: {attempt: int, charge: string, intent: string, ok: bool}
    alias: {of: pay, id: attempt, as: [charge, intent], where: ok}
labels: {fraud: {of: pay}}
entities: {card: {key: card, features: {n: {count: pay}}}}`

func TestAliasMessages(t *testing.T) {
	for want, edit := range map[string][2]string{
		"an alias needs id":                {"id: attempt, ", ""},
		`unknown event "pai"`:              {"of: pay, id", "of: pai, id"},
		"only a decided or labelled event": {"of: pay, id", "of: result, id"},
		"id and as name the same field":    {"[charge, intent]", "attempt"},
		"an alias needs string or int":     {"[charge, intent]", "ok"},
		"as must have 1 to 8 entries":      {"[charge, intent]", "[]"},
		"where":                            {"where: ok", "where: charge"},
	} {
		_, err := spec.Parse(strings.Replace(aliasApp, edit[0], edit[1], 1))
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestTextAliasOfANumber(t *testing.T) {
	s, err := spec.Parse(aliasApp)
	if err != nil {
		t.Fatal(err)
	}
	if id := spec.Find(s.Events, "fraud_label").Fields[0]; id.Type != appv1.Type_TYPE_STRING {
		t.Errorf("the label's event cannot take an alias: %v", id)
	}
}
