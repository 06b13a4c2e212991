package casekind

import (
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// All versions of the case share the rules of labels, and a journal replays only if its turns have the same states and
// effects. The digests come from release 0.7.0. Never change one: a new result needs a new version of the kind.
func TestReleasedCasesReplay(t *testing.T) {
	for version, want := range map[uint32]string{
		1: "1894ffd7363087a3",
		2: "1a626c4f1f9c7e22",
		3: "f78748b41d023498",
		4: "f762caa29bda10ab",
	} {
		kind, _ := Kind.MustDefine().At(version)
		digest := sha256.New()
		for seed := range uint64(600) {
			newCaseJournal(seed).replay(t, kind, digest)
		}
		if got := fmt.Sprintf("%x", digest.Sum(nil)[:8]); got != want {
			t.Errorf("version %d: got the digest %s, want %s", version, got, want)
		}
	}
}

// caseJournal draws the records of one case, with the fields of release 0.7.0.
type caseJournal struct {
	*rand.Rand
	state  *pb.Case
	now    int64
	ranked bool
	events []*pb.Open
	labels []*pb.Label
	// floods gives one label more values than a case keeps.
	floods bool
}

func newCaseJournal(seed uint64) *caseJournal {
	j := &caseJournal{Rand: rand.New(rand.NewPCG(seed, 0)), state: &pb.Case{}, now: 1000, ranked: seed%5 == 0,
		floods: seed%100 == 1}
	for n := range int64(2) {
		e := &pb.Open{Event: &pb.Event{Type: "sale", Json: "{}"}, Time: 900 + n, Arrived: 1020 + n,
			Owner: fmt.Sprint("shop/card/", n)}
		if j.ranked {
			e.Event.Ranked = &pb.Ranked{Assignment: &pb.Assignment{}, ItemValues: make([][]byte, 2),
				Ranking: &appv1.Ranking{Id: "1", Items: []*appv1.RankedItem{{Key: "a"}, {Key: "b", Pinned: true}}}}
		} else if !j.oneIn(5) {
			e.Judgment = &pb.Judgment{Decision: &appv1.Decision{Outcome: "approve", Stopped: j.oneIn(4)}}
		}
		j.events = append(j.events, e)
	}
	return j
}

func (j *caseJournal) oneIn(n int) bool { return j.IntN(n) == 0 }

func (j *caseJournal) replay(t *testing.T, kind *grains.Definition, out io.Writer) {
	steps := 40
	if j.floods {
		steps = 400
	}
	var runner grains.Runner
	var seq uint64
	for range steps {
		j.now += int64(j.IntN(5))
		event := j.events[j.IntN(6)/5]
		message, value := j.record(event)
		handler, ok := kind.Event(string(proto.MessageName(message)))
		if !ok {
			continue
		}
		seq++
		in := grains.Input{Grain: grains.Ref{Kind: app.CaseKind, Key: "shop/sale/1"}, Seq: seq, Now: j.now,
			Sender: app.EntityRef(event.Owner)}
		if value != nil {
			in.Reads = &grains.TurnReads{Value: encode(t, value)}
		}
		next := proto.CloneOf(j.state)
		result := runner.Run(handler, in, next, proto.Clone(message))
		for _, e := range result.Effects {
			fmt.Fprintln(out, e.Kind, e.To, e.Type, e.Timer, e.Due, e.Stream)
			fmt.Fprintf(out, "%s", e.Payload)
		}
		if result.Deleted {
			j.state, seq = &pb.Case{}, 0
		} else if result.Err == nil {
			j.state = next
		}
		fmt.Fprintln(out, result.Err == nil)
		fmt.Fprintf(out, "%s", encode(t, j.state))
	}
}

func encode(t *testing.T, m proto.Message) []byte {
	data, err := proto.MarshalOptions{Deterministic: true}.MarshalAppend([]byte{}, m)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// record returns a message, and the value that its turn has journaled.
func (j *caseJournal) record(event *pb.Open) (message, value proto.Message) {
	switch n := j.IntN(40); {
	case n < 18 || j.floods && j.state.Opened != nil && !eval.Indexed(j.state.Opened):
		j.labels = append(j.labels, j.label())
		return j.labels[len(j.labels)-1], nil
	case n < 24:
		return j.open(event)
	case n < 29 && eval.Indexed(j.state.Opened):
		fetched := &pb.Fetched{Open: j.events[j.state.Opened.Arrived%2]}
		if j.oneIn(10) {
			fetched = &pb.Fetched{Gone: true}
		}
		return &pb.Fetch{Owner: j.state.Opened.Owner, Seq: j.state.Opened.Seq}, fetched
	case n < 32 && len(j.labels) > 0:
		return &pb.RetractLabel{Label: j.labels[j.IntN(len(j.labels))]}, nil
	case n < 33 && len(j.labels) > 0:
		return j.labels[j.IntN(len(j.labels))], nil
	case n == 33:
		return &pb.RetractCase{Arrived: event.Arrived}, nil
	case n == 34:
		return &pb.KeepValues{Arrived: event.Arrived, Supplied: []byte{1}}, nil
	case n == 35:
		return &pb.RetractLabel{Label: plan.LabelOfRow(&pb.RowLabel{Time: 950}, 1, event.Arrived)}, nil
	case n == 36 && j.oneIn(2):
		delivery := &pb.Delivery{Key: "shop/till/t", Update: &pb.Update{}}
		label := &pb.RemnantLabel{Id: 2, Deliveries: []*pb.Delivery{delivery}}
		remnant := &pb.Remnant{Arrived: event.Arrived, Labels: []*pb.RemnantLabel{label}}
		return &pb.Close{Owner: app.KeyHash(event.Owner), Through: j.now, Remnant: remnant}, nil
	case n == 37 && j.state.Opened == nil:
		return &pb.Case{Opened: event, Verdicts: []*pb.Verdict{{Label: 1, Open: true}}}, nil
	}
	return &pb.FetchDue{}, nil
}

func (j *caseJournal) item() uint64 {
	if !j.ranked || j.oneIn(4) {
		return 0
	}
	return plan.ItemHash(string(rune('a' + j.IntN(2))))
}

func (j *caseJournal) label() *pb.Label {
	l := &pb.Label{Id: 1 + j.Uint32N(3), Item: j.item(), Value: !j.oneIn(3), Time: 900 + j.Int64N(20), Arrived: j.now,
		Origin: j.Uint32N(50), Imported: j.oneIn(10), Publish: j.oneIn(2), AliasScheme: 9 * j.Uint32N(2)}
	if j.floods && !j.oneIn(5) {
		l.Id = 3
	}
	if j.oneIn(6) {
		l.Time, l.Untimed = j.now, true
	}
	if l.Id == 3 || j.ranked {
		l.Amount, l.Amounts = j.Int64N(100), pb.Amounts(j.IntN(3))
	}
	if j.oneIn(40) {
		l.Id, l.AliasOf, l.AliasScheme = 9, fmt.Sprint(j.IntN(2)), 0
	}
	return l
}

func (j *caseJournal) open(event *pb.Open) (*pb.Open, *pb.Preselection) {
	e, p := proto.CloneOf(event), &pb.Preselection{}
	e.Backfill = j.oneIn(3)
	indexed := j.oneIn(2)
	for id := range uint32(3) {
		l := &pb.Expected{Label: id + 1, Item: j.item(), Since: 1 + j.now/20*int64(j.IntN(2)), Rebuilt: j.oneIn(4),
			Fact: j.oneIn(3), Adjusts: !j.ranked && !j.oneIn(4), Probability: 0.5}
		if id == 0 && !j.ranked {
			l.Unless = 2
		}
		weight := float32(j.IntN(3))
		if indexed || l.Fact {
			weight = 0
		}
		e.Labels, p.Weights = append(e.Labels, l), append(p.Weights, weight)
	}
	if !j.ranked && j.oneIn(4) {
		e.RowLabels = []*pb.RowLabel{{Id: 1, Time: 950}}
	}
	if indexed {
		e.Seq, e.Event, e.Time, e.Judgment, e.Unjudged = 7, nil, 0, nil, e.Judgment == nil && !j.ranked
	} else if j.oneIn(3) {
		e.Flag = &pb.Flag{Review: "r", Label: 1, Publish: true}
	}
	return e, p
}
