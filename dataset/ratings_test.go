package dataset

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/dataset/tabular"
)

func TestViewsAndPurchases(t *testing.T) {
	type pairs = map[string]string
	for _, test := range []struct {
		columns, rows, want string
		set, mapped         pairs
	}{
		{columns: "event", rows: "view|BUY|Product Viewed", want: "[Viewed0 Purchased0 Viewed0]"},
		{columns: "Action", rows: "click|order", want: "[Viewed0 Purchased0]"},
		{columns: "event", rows: "view|refund", want: `line 3, column event: "refund" is not a view, purchase or rating`},
		{columns: "event", rows: "view|", want: "line 3, column event: the value is missing"},
		{columns: "event", rows: "rate", want: "--map rating"},
		{columns: "note", rows: "x", want: "--set event=view"},
		{columns: "note", rows: "x", set: pairs{"event": "purchase"}, want: "[Purchased0]"},
		{columns: "note", rows: "x", set: pairs{"event": "like"}, want: "event (from --set)"},
		{columns: "event_type,rating", rows: "view,|rate,4|,3", want: "[Viewed0 Rated8 Rated6]"},
		{columns: "event,rating", rows: "rate,", want: "column rating: the value is missing"},
		{columns: "did,rating", rows: "buy,0|review,2", mapped: pairs{"event": "did"}, want: "[Purchased0 Rated4]"},
		{columns: "event,score", rows: "buy,77", mapped: pairs{"rating": ""}, want: "[Purchased0]"},
		// Earlier releases imported these as ratings.
		{columns: "event", rows: "view|other", set: pairs{"rating": "5"}, want: "[Rated10 Rated10]"},
		{columns: "event,rating", rows: "purchase,4|other,1", want: "[Rated8 Rated2]"},
		{columns: "type,action,rating", rows: "book,buy,4", want: "[Rated8]"},
	} {
		file := "user,product,time," + test.columns
		for i, row := range strings.Split(test.rows, "|") {
			file += fmt.Sprintf("\nann,%d,2023-05-17,%s", i, row)
		}
		o := Options{Options: tabular.Options{Set: test.set, Map: test.mapped}}
		got := describe(t, ReadRatings, file, o, func(r Rating) string {
			return fmt.Sprint(strings.TrimPrefix(r.Event().Type, "granary.user.v1."), r.HalfStars)
		})
		if !strings.Contains(got, test.want) {
			t.Errorf("%s %s: got %s, want %s", test.columns, test.rows, got, test.want)
		}
	}
}
