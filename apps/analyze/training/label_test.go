package training

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const labelled = `
app: shop
events:
  order: {fields: {id: string, at: time, store: int}, id: id, time: at}
  dispute: {fields: {order: string}}
labels: {bad: {of: order, by: dispute.order}}
entities:
  store: {key: store, features: {bad: {count: bad}, orders: {count: order}}}
derive: {good: store.orders - store.bad}
decide: {order: {otherwise: ship}}
`

func labelledQuery(t *testing.T, source string, edits ...func(*appv1.Spec)) Query {
	parsed, err := spec.Parse(source)
	if err != nil {
		t.Fatal(err)
	}
	for _, edit := range edits {
		edit(parsed)
	}
	a, err := plan.Draft(parsed)
	if err != nil {
		t.Fatal(err)
	}
	return Query{App: a, Event: a.Active.Event("order"), Columns: []int{3, 4, 5}, WithLabels: true}
}

func orderAt(n int64) Event {
	return Event{Type: "order", JSON: fmt.Sprintf(`{"id":"o%d","at":%d,"store":1}`, n, 10*n), Arrived: (1000 + n) * second}
}

func TestLabelsCountFromTheirTime(t *testing.T) {
	events := []Event{orderAt(1), orderAt(2), orderAt(3), orderAt(4), orderAt(5),
		{Type: "bad_label", JSON: `{"id":"o1","at":25}`, Arrived: 2000 * second},
		{Type: "bad_label", JSON: `{"id":"o1","at":26}`, Arrived: 2000 * second},
		{Type: "bad_label", JSON: `{"id":"o1","at":45,"value":false}`, Arrived: 1 * second},
		{Type: "dispute", JSON: `{"order":"o2"}`, Arrived: 1003*second + 1}, // it has only its arrival
		{Type: "dispute", JSON: `{"order":"unknown"}`},
	}
	for range 2 {
		var got []string
		for row, err := range labelledQuery(t, labelled).Rows(t.Context(), all(events)) {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, fmt.Sprint(row.ID, " ", row.Values[3], row.Labels[0] != nil, row.Labels[0].GetValue()))
		}
		want := "o1 0 true false; o2 0 true true; o3 1 false false; o4 2 false false; o5 1 false false"
		if strings.Join(got, "; ") != want {
			t.Errorf("got %q, want %s", got, want)
		}
		slices.Reverse(events)
	}
}

func TestDerivedValuesSeeTheDefaultTime(t *testing.T) {
	q := labelledQuery(t, strings.Replace(labelled, "store.orders - store.bad", "at.getMinutes()", 1))
	if got := lines(t, q, []Event{{Type: "order", JSON: `{"store":1}`, Arrived: 420 * second}}); got[0] != "0 0 7" {
		t.Errorf("got %q, want the minute of the arrival", got)
	}
}

func TestDecisionOverridesComputedValues(t *testing.T) {
	decided, earlier := orderAt(2), labelledQuery(t, labelled).Event
	decided.Judgment = &pb.Judgment{Values: earlier.EncodeValues(plan.Row{nil, nil, nil, int64(3), int64(7), int64(4)},
		make([]aggregate.Precision, 6))}
	renamedAndChanged := strings.NewReplacer("orders", "n", "{count: bad}", "{count: bad, over: 1d}").Replace(labelled)
	got := lines(t, labelledQuery(t, renamedAndChanged), []Event{orderAt(1), decided})
	if want := "0 0 0; 0 7 7"; strings.Join(got, "; ") != want {
		t.Errorf("got %q, want %s", got, want)
	}
}
