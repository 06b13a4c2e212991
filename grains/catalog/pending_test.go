package catalog

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/account/fraud"
	"github.com/granary-dev/granary/grains/app/kinds"
	"github.com/granary-dev/granary/grains/system/importlog"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/persistence/retention"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	demandv1 "github.com/granary-dev/granary/proto/granary/demand/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	merchantv1 "github.com/granary-dev/granary/proto/granary/merchant/v1"
	productv1 "github.com/granary-dev/granary/proto/granary/product/v1"
	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
)

// Any event of an earlier version may be pending as a send, a reminder or a dead letter.
func TestCurrentVersionsHandleEveryEarlierEvent(t *testing.T) {
	all, err := grains.NewCatalog(slices.Concat(Definitions(), kinds.All(), queue.Kinds(),
		[]*grains.Definition{importlog.Kind.MustDefine(), retention.Kind.MustDefine()})...)
	if err != nil {
		t.Fatal(err)
	}
	var gainedValue []string
	for _, kind := range all.Kinds() {
		for _, version := range kind.Earlier() {
			for _, old := range version.Events() {
				switch current, ok := kind.Event(old.Name); {
				case !ok:
					t.Errorf("%s has no handler for %s of version %d", kind.Name, old.Name, version.Version)
				case current.ValueType() != old.ValueType():
					gainedValue = append(gainedValue, old.Name)
				}
			}
		}
	}
	// The turn of a reminder has no value, and these two were never reminders.
	want := []string{"granary.account.v1.Authorize", "granary.merchant.v1.Seen"}
	if got := slices.Compact(gainedValue); !slices.Equal(got, want) {
		t.Errorf("the events whose value has changed are %v, want %v", got, want)
	}
}

// Each run stops the earlier versions just before the first delivery of one type of send or reminder.
func TestPendingWorkRunsOnCurrentVersions(t *testing.T) {
	pending := map[string]bool{}
	for _, versions := range []map[string]uint32{ // the other kinds have version 1
		{},
		{"account": 2},
		{"account": 3, "merchant": 2, "granary.policy": 2, "user": 2, "product": 2},
		{"account": 4, "merchant": 3, "granary.policy": 2, "granary.scorer": 2, "granary.trainer": 2},
	} {
		old := runUpgrade(t, versions, "")
		for _, event := range slices.Sorted(maps.Keys(old.delivered)) {
			pending[event] = true
			got := runUpgrade(t, versions, event)
			if got.versions != nil || got.unanswered != 0 || got.totals() != old.totals() {
				t.Errorf("%v, pending %s: %d requests have no reply, and the totals are %s, want %s",
					versions, event, got.unanswered, got.totals(), old.totals())
			}
		}
	}
	for event := range strings.FieldsSeq(`merchant/Vet merchant/Seen merchant/Flagged merchant/Verified merchant/Refused
		account/Suspected granary.scorer/Score granary.scorer/Example granary.scorer/Model granary.scorer/PolicyChanged
		granary.trainer/Example granary.trainer/Train product/Interested product/Together user/Suggested demand/Idle`) {
		if !pending[event] {
			t.Errorf("the workload never leaves %s pending", event)
		}
	}
}

// upgradeRun delivers one event at a time, which grainstest.Cluster does not allow.
type upgradeRun struct {
	t       *testing.T
	catalog *grains.Catalog
	// versions run until the first delivery of the event upgradeAt, and are nil from then on.
	versions  map[string]uint32
	upgradeAt string

	now              time.Time
	states           map[grains.Ref]proto.Message
	seqs             map[grains.Ref]uint64
	sends, reminders []work
	delivered        map[string]bool
	unanswered       int
}

type work struct {
	grains.Effect
	from grains.Ref
}

func runUpgrade(t *testing.T, versions map[string]uint32, upgradeAt string) *upgradeRun {
	r := &upgradeRun{t: t, catalog: Builtin(), versions: versions, upgradeAt: upgradeAt, now: time.Unix(1.7e9, 0),
		states: map[grains.Ref]proto.Message{}, seqs: map[grains.Ref]uint64{}, delivered: map[string]bool{}}
	r.publish(fraud.PolicyGrain, &fraudv1.Policy{BlockedAccounts: []string{"7"}})
	for i := range 300 {
		id, card, cents := fmt.Sprint("t", i), fmt.Sprint("account/", i%100), int64(100+i%5*1000)
		r.publish(card, &accountv1.Authorize{TransactionId: id, Merchant: "m", AmountCents: cents})
		r.publish(card, &accountv1.Charged{TransactionId: id, Merchant: "m", AmountCents: cents})
		r.publish(card, &accountv1.Labelled{TransactionId: id, Merchant: "m", ChargedAtMicros: r.now.UnixMicro(),
			Fraud: i%5 == 0})
		r.advance(time.Hour)
	}
	for i := range 9 {
		r.publish(fmt.Sprint("user/", i/3), &userv1.Rated{Product: fmt.Sprint(i % 3), HalfStars: 10})
		r.publish(fmt.Sprint("demand/", i%3), &demandv1.Sold{Units: 1})
	}
	r.advance(24 * time.Hour)
	return r
}

func (r *upgradeRun) totals() string {
	m := r.states[grains.Ref{Kind: "merchant", Key: "m"}].(*merchantv1.Merchant)
	p := r.states[grains.Ref{Kind: "product", Key: "0"}].(*productv1.Product)
	d := r.states[grains.Ref{Kind: "demand", Key: "0"}].(*demandv1.Demand)
	return fmt.Sprint(m.Count, m.Cents, m.FraudCount, m.VettedCount, p.Count, p.Fans, len(p.Similar), len(d.Open))
}

func (r *upgradeRun) must(err error, d work) {
	if err != nil {
		r.t.Fatalf("upgrade at %q: %s from %v to %v: %v", r.upgradeAt, d.Type, d.from, d.To, err)
	}
}

func (r *upgradeRun) publish(grain string, event proto.Message) {
	kind, key, _ := strings.Cut(grain, "/")
	payload, err := proto.Marshal(event)
	d := work{Effect: grains.Effect{To: grains.Ref{Kind: kind, Key: key}, Type: string(proto.MessageName(event)),
		Payload: payload}}
	r.must(err, d)
	r.turn(d)
	r.advance(0)
}

// advance delivers all sends, and the reminders that become due.
func (r *upgradeRun) advance(by time.Duration) {
	r.now = r.now.Add(by)
	for {
		r.reminders = slices.DeleteFunc(r.reminders, func(d work) bool {
			due := d.Due <= r.now.UnixMicro()
			if due {
				r.sends = append(r.sends, d)
			}
			return due
		})
		if len(r.sends) == 0 {
			return
		}
		d := r.sends[0]
		r.sends = r.sends[1:]
		name := d.To.Kind + "/" + d.Type[strings.LastIndex(d.Type, ".")+1:]
		r.delivered[name] = true
		if name == r.upgradeAt {
			r.versions = nil
		}
		r.turn(d)
	}
}

func (r *upgradeRun) turn(d work) {
	kind, _ := r.catalog.Kind(d.To.Kind)
	if r.versions != nil {
		kind = kind.AtLeast(r.versions[kind.Name])
	}
	event, ok := kind.Event(d.Type)
	if !ok {
		r.t.Fatalf("version %d of %s has no handler for %s", kind.Version, kind.Name, d.Type)
	}
	message, err := event.Decode(d.Payload)
	r.must(err, d)
	reads := &grains.TurnReads{Copies: map[grains.Ref]grains.Copy[proto.Message]{}}
	for _, l := range event.Lookups(d.To.Key, message) {
		reads.Copies[l.Grain] = grains.Copy[proto.Message]{State: r.states[l.Grain]}
	}
	if r.states[d.To] == nil {
		r.states[d.To] = kind.NewState()
	}
	r.seqs[d.To]++
	in := grains.Input{Grain: d.To, Seq: r.seqs[d.To], Now: r.now.UnixMicro(), Sender: d.from, Reads: reads}
	out := new(grains.Runner).Run(event, in, r.states[d.To], message)
	r.must(out.Err, d)
	for _, e := range out.Effects {
		r.apply(d.To, e)
	}
}

func (r *upgradeRun) apply(grain grains.Ref, e grains.Effect) {
	switch {
	case e.Kind == grains.Defer:
		r.unanswered++
	case e.Kind == grains.Send && e.Token != "":
		r.unanswered--
	case e.Kind == grains.Send:
		r.sends = append(r.sends, work{e, grain})
	case e.Kind == grains.Remind:
		e.To = grain
		r.reminders = append(r.reminders, work{Effect: e})
	case e.Kind == grains.Cancel:
		r.reminders = slices.DeleteFunc(r.reminders, func(d work) bool { return d.To == grain && d.Timer == e.Timer })
	}
}
