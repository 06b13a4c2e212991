package rule

import (
	"testing"
	"time"

	"cel.dev/cel-go/cel"
)

func TestExpressions(t *testing.T) {
	variables := []Variable{
		{Name: "card", Type: cel.StringType}, {Name: "card.spend", Type: cel.DoubleType},
		{Name: "card.home", Type: cel.StringType},
		{Name: "type", Type: cel.StringType}, {Name: "int", Type: cel.IntType}, {Name: "at", Type: cel.TimestampType},
		{Name: "list", Type: cel.ListType(cel.IntType)},
	}
	values := []any{"c1", 2.0, nil, "sale", int64(7), time.Unix(3600, 0), []any{int64(7)}}
	for source, want := range map[string]any{
		`card + type`:                           "c1sale",
		`int / 2`:                               int64(3),
		`int / card.spend`:                      3.5,
		`int(card.spend) + int`:                 int64(9),
		`int > card.spend && int in list`:       true,
		`at.getHours("Asia/Tokyo")`:             int64(10),
		`card != card.home`:                     nil,
		`card.home == "x" || true`:              true,
		`has(card.home) ? card.home : "absent"`: "absent",
		`int / 0`:                               nil,
		`card.spend / 0`:                        nil,
		`list[3]`:                               nil,
		`9223372036854775807 + int`:             float64(1 << 63),
	} {
		e, fault := NewExpression(Canonical(source), variables)
		if fault != nil {
			t.Errorf("%s: %v", source, fault)
		} else if got := e.Evaluate(values); got != want {
			t.Errorf("%s: got %#v, want %#v", source, got, want)
		}
	}
}
