package scan

import (
	"fmt"
	"testing"

	"github.com/granary-dev/granary/cluster/history/group"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

func TestTooManySmallGroupsEndTheGrouping(t *testing.T) {
	const groups = 40
	large := make([]byte, mergedBytes/(groups-10))
	for count, wantAbandoned := range map[int64]bool{1: true, 5: false} {
		g := &Grouping{Spec: &scanv1.Grouping{}}
		pages := func(yield func([]Row, error) bool) {
			for i := range groups {
				key := fmt.Append(nil, i)
				yield([]Row{{Key: key, Data: large, Group: &group.Group{Key: key, Count: count}}, {}}, nil)
			}
		}
		var records int64
		for rows, err := range g.Merge(t.Context(), pages) {
			if err != nil {
				t.Fatal(err)
			}
			for _, row := range rows {
				records += row.Count()
				if row.Group != nil && string(row.Group.Key) != string(row.Key) {
					t.Fatalf("row %s has group %s", row.Key, row.Group.Key)
				}
			}
		}
		if abandoned := g.wanted() == nil; records != groups*(count+1) || abandoned != wantAbandoned {
			t.Errorf("groups of %d: %d records, abandoned: %t", count, records, abandoned)
		}
	}
}
