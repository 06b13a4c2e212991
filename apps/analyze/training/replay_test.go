package training

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// arriving returns an order with its event time and its arrival, in seconds.
func arriving(id string, at, arrived int64) Event {
	return Event{Type: "order", JSON: fmt.Sprintf(`{"id":%q,"at":%d,"store":1}`, id, at), Arrived: arrived * second}
}

func shipped(e Event) Event {
	e.Live = true
	return decidedAs(e, &appv1.Decision{Outcome: "ship"})
}

func badLabel(members string, arrived int64) Event {
	return Event{Type: "bad_label", JSON: "{" + members + "}", Arrived: arrived * second}
}

// expectColumn compares one column of an app that is like labelled.
func expectColumn(t *testing.T, source string, column int, events []Event, want string, edits ...func(*appv1.Spec)) {
	t.Helper()
	q := labelledQuery(t, source, edits...)
	q.Columns = []int{column}
	if got := strings.Join(lines(t, q, events), " "); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

const badColumn, ordersColumn = 3, 4

func TestLiveRowsSeeWhatHadArrived(t *testing.T) {
	// In event time, the order is late, b, a, c.
	events := []Event{arriving("a", 1010, 1010), arriving("b", 1005, 1011), arriving("c", 2000, 2000),
		arriving("late", 900, 3000)}
	expectColumn(t, labelled, ordersColumn, events, "0 0 0 2", func(s *appv1.Spec) { s.Edition = 0 })
	expectColumn(t, labelled, ordersColumn, events, "0 1 0 2")

	events[3] = shipped(events[3])
	expectColumn(t, labelled, ordersColumn, events, "2 1 0 2")
	q := labelledQuery(t, labelled)
	q.Columns, q.To = []int{ordersColumn}, 901*second
	if got := lines(t, q, events); fmt.Sprint(got) != "[2]" {
		t.Errorf("a range changed the row to %v", got)
	}
	expectColumn(t, labelled, ordersColumn, asHistory(events), "0 1 2 3")
}

func TestDecisionsOfOneCommitMeetOnlyInTheirOwner(t *testing.T) {
	for owner, want := range map[string]string{"shop/store/1": "2 1 0", "shop/user/ada": "0 0 0"} {
		var events []Event
		for seq := range int64(3) {
			e := shipped(arriving(fmt.Sprint(seq), 1000-seq, 1000))
			e.Owner, e.Seq = owner, uint64(seq)
			events = append(events, e)
		}
		expectColumn(t, labelled, ordersColumn, events, want)
	}
}

func TestLiveRowsSeeLabelsFromTheirArrival(t *testing.T) {
	events := []Event{arriving("a", 10, 10), arriving("b", 20, 20), arriving("c", 30, 30), arriving("d", 40, 40),
		badLabel(`"id":"a","at":15`, 25),
		badLabel(`"id":"b","at":22,"value":false`, 23), badLabel(`"id":"b","at":21`, 24), // the second is outdated
	}
	expectColumn(t, labelled, badColumn, events, "0 0 1 1")
	expectColumn(t, labelled, badColumn, asHistory(events), "0 1 1 1")
}

func TestLiveRowsStartAgainAfterTheTTL(t *testing.T) {
	const day = 86400
	events := []Event{arriving("a", 1, 1), arriving("b", 2, 2), arriving("c", 3*day, 3*day),
		shipped(arriving("d", 3, 3*day+1)), arriving("e", 3*day+2, 3*day+2)}
	expectColumn(t, strings.Replace(labelled, "key: store,", "key: store, ttl: 1d,", 1), ordersColumn, events, "0 1 0 0 2")
}

func TestStoppedEventsJoinLabelFeaturesWithTheirFirstLabel(t *testing.T) {
	stopped := func(e Event) Event { return decidedAs(e, &appv1.Decision{Outcome: "decline", Stopped: true}) }
	for _, past := range []bool{false, true} {
		events := []Event{stopped(arriving("a", 10, 10)), stopped(arriving("b", 11, 11)),
			badLabel(`"id":"a","at":25`, 25), badLabel(`"id":"b","at":35,"value":false`, 35)}
		for _, at := range []int64{20, 30, 40} {
			e := arriving(fmt.Sprint(at), at, at)
			e.History = past
			events = append(events, e)
		}
		expectColumn(t, strings.Replace(labelled, "{count: bad}", "{rate: bad}", 1), badColumn, events,
			"<nil> <nil> <nil> 0.5 0.25")
	}
}

func TestImportedLabelsLose(t *testing.T) {
	events := []Event{orderAt(1), orderAt(2), orderAt(5), badLabel(`"id":"o1","at":15`, 1),
		badLabel(fmt.Sprintf(`"id":"o1","at":30,"value":false,%q:true`, spec.LabelImportedMember), 2)}
	expectColumn(t, labelled, badColumn, events, "0 1 1")
	for row, err := range labelledQuery(t, labelled).Rows(t.Context(), all(events)) {
		if err != nil || row.ID == "o1" && (!row.Labels[0].Value || len(row.Changes) != 1) {
			t.Errorf("got %v, %v", row, err)
		}
	}
}

func TestVeryLateRowSeesWhatHadArrived(t *testing.T) {
	const day = 86400
	q := labelledQuery(t, strings.Replace(labelled, "{count: order}", "{count: order, over: 1h}", 1))
	events := []Event{arriving("a", 10, 10), arriving("b", 9*day, 9*day), shipped(arriving("late", 20, 9*day+1))}
	for expiredBefore, want := range map[int64]bool{0: true, 5 * second: false} {
		q.ExpiredBefore = func(*pb.SeriesSpec) int64 { return expiredBefore }
		for row, err := range q.Rows(t.Context(), all(events)) {
			if err != nil {
				t.Fatal(err)
			}
			seen, exact := row.SeenLive(q.Event.Columns[ordersColumn]), row.Precisions[ordersColumn] == aggregate.Exact
			if row.ID == "late" && (row.Values[ordersColumn] != int64(1) || exact != want || seen != want) {
				t.Errorf("expired before %d: got %v, %v and %t", expiredBefore, row.Values, row.Precisions, seen)
			}
		}
	}
}

func TestLabelWithoutATimeLeavesImportedRowsComplete(t *testing.T) {
	const day = 86400
	events := asHistory([]Event{arriving("a", day, 100*day), arriving("b", 6*day, 100*day),
		arriving("c", 14*day, 100*day), arriving("d", 20*day, 100*day), badLabel(`"id":"a"`, 100*day+1),
		arriving("e", 30*day, 100*day+2), arriving("f", 40*day, 100*day+2)})
	expectColumn(t, labelled, badColumn, events, "0 0 0 0 1 1")
}
