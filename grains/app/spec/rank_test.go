package spec_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/granary-dev/granary/grains/app/spec"
)

const rankedStore = `app: store
edition: 2
events:
  view: {fields: {visitor: string, item: int, list: string, price: double}}
  home: {fields: {visitor: string, cart: [int]}}
entities:
  visitor: {key: visitor, features: {seen: {last: view.item, n: 8}}}
  item: {key: item, features: {price: {last: view.price}, also: {together: view.item, by: visitor}}}
`

func TestRankKeys(t *testing.T) {
	datadriven.RunTest(t, "testdata/rank.txt", func(_ *testing.T, d *datadriven.TestData) string {
		s, warnings, err := parse(rankedStore + d.Input)
		if err != nil {
			return err.Error()
		}
		lines := spec.DescribeRank(s.Rank[0])
		for _, m := range s.Models {
			lines = append(lines, fmt.Sprint(m.Name, " takes ", m.Inputs))
		}
		return strings.Join(append(lines, spec.Problems(warnings).Error()), "\n")
	})
}
