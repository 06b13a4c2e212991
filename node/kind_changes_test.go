package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/node/backup"
	"github.com/granary-dev/granary/persistence"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
	"github.com/granary-dev/granary/test/testkit/testkind"
)

// Builds of the kind "purse".
const (
	plainPurse = "Purse { int64 cents 1 } Deposit { int64 cents 1 }"
	bonusPurse = "Purse { int64 cents 1 } Deposit { int64 cents 1, int64 bonus 2 }"
	noPurse    = ""
)

const purses = 12

// deployRig restarts nodes with other kinds.
type deployRig struct {
	*upgradeRig
	kinds              []*grains.Definition
	retired, redefined []string
	ignoreUnknownJSON  bool
}

func newDeployRig(t *testing.T, nodes int) *deployRig {
	r := &deployRig{upgradeRig: newUpgradeRig(t, nodes)}
	r.version = 1
	place := r.change
	r.change = func(i int, o *ProcessOptions) {
		place(i, o)
		catalog, err := grains.NewCatalog(r.kinds...)
		if err != nil {
			t.Error(err)
		}
		o.Catalog, o.RetiredKinds, o.RedefinedKinds = catalog, r.retired, r.redefined
	}
	return r
}

// eachSingleNode runs a test on a standalone node and on a cluster of one.
func eachSingleNode(t *testing.T, test func(t *testing.T, r *deployRig)) {
	for name, standalone := range map[string]bool{"standalone": true, "member": false} {
		simtime.Run(t, name, func(t *testing.T) {
			r := newDeployRig(t, 1)
			r.standalone = standalone
			test(t, r)
		})
	}
}

// relayKind sends the payload of its event to a purse: bytes at once, and a string after a second.
func relayKind(deposit *grains.EventType) *grains.Definition {
	type state = *wrapperspb.Int64Value
	later := func(t *grains.Turn, _ state, e *wrapperspb.StringValue) error {
		t.After(time.Second, wrapperspb.Bytes([]byte(e.Value)))
		return nil
	}
	send := func(t *grains.Turn, _ state, e *wrapperspb.BytesValue) error {
		m, err := deposit.Decode(e.Value)
		t.Send("purse/"+t.Grain().Key, m)
		return err
	}
	handlers := grains.Handlers[state]{grains.On(later), grains.On(send)}
	return grains.Kind[state]{Name: "relay", Version: 1, Handlers: handlers}.MustDefine()
}

func (r *deployRig) build(purse string) {
	r.kinds = []*grains.Definition{relayKind(testkind.Purse{Messages: bonusPurse}.Define(r.t).Events()[0])}
	if purse != noPurse {
		r.kinds = append(r.kinds, testkind.Purse{Messages: purse, IgnoreUnknownJSON: r.ignoreUnknownJSON}.Define(r.t))
	}
}

func (r *deployRig) deploy(purse string, nodes ...int) {
	r.t.Helper()
	r.build(purse)
	r.restart(1, false, nodes...)
}

// refused returns why a node does not start with a build.
func (r *deployRig) refused(purse string, node int) string {
	r.t.Helper()
	r.build(purse)
	r.kill(node)
	p, err := Serve(r.t.Context(), r.options(node))
	if r.procs[node] = p; err == nil {
		r.t.Fatalf("node %d starts with %s", node+1, purse)
	}
	return err.Error()
}

func (r *deployRig) send(node int, e *granaryv1.Event) error {
	events := granaryv1.NewEventServiceClient(dialProcess(r.t, r.procs[node]))
	response, err := events.Publish(r.t.Context(), &granaryv1.PublishRequest{Events: []*granaryv1.Event{e}})
	if err == nil && response.Results[0].GetStatus().GetCode() != 0 {
		return fmt.Errorf("refused: %v", response.Results[0].Status)
	}
	return err
}

func (r *deployRig) sendSoon(node int, e *granaryv1.Event) {
	r.t.Helper()
	testkit.SucceedsSoon(r.t, func() error { return r.send(node, e) })
}

// wireDeposit has 100 cents, and a bonus unless that is 0.
func wireDeposit(purse int, id string, bonus byte) *granaryv1.Event {
	payload := []byte{1 << 3, 100}
	if bonus != 0 {
		payload = append(payload, 2<<3, bonus)
	}
	return &granaryv1.Event{Grain: fmt.Sprint("purse/", purse), Type: "Deposit", Id: id,
		Payload: &granaryv1.Event_Protobuf{Protobuf: payload}}
}

func jsonDeposit(purse int, id string) *granaryv1.Event {
	e := wireDeposit(purse, id, 0)
	e.Payload = &granaryv1.Event_Json{Json: &structpb.Struct{Fields: map[string]*structpb.Value{
		"cents": structpb.NewNumberValue(100), "bonus": structpb.NewNumberValue(5)}}}
	return e
}

// relayed has a relay make a deposit, at once or from a reminder.
func relayed(deposit *granaryv1.Event, later bool) *granaryv1.Event {
	e := &granaryv1.Event{Grain: strings.Replace(deposit.Grain, "purse", "relay", 1), Type: "BytesValue", Id: deposit.Id,
		Payload: &granaryv1.Event_Protobuf{Protobuf: protowire.AppendBytes([]byte{1<<3 | 2}, deposit.GetProtobuf())}}
	if later {
		e.Type = "StringValue"
	}
	return e
}

func (r *deployRig) fill(node int, id string) {
	r.t.Helper()
	for i := range purses {
		r.sendSoon(node, wireDeposit(i, id, 0))
	}
}

func (r *deployRig) balance(node, purse int) (string, error) {
	reads := granaryv1.NewGrainServiceClient(dialProcess(r.t, r.procs[node]))
	got, err := reads.Get(r.t.Context(), &granaryv1.GetRequest{Grain: fmt.Sprint("purse/", purse)})
	return fmt.Sprint(got.GetJson().AsMap()["cents"]), err
}

func (r *deployRig) awaitBalances(node int, want string) {
	r.t.Helper()
	for i := range purses {
		testkit.SucceedsSoon(r.t, func() error {
			if got, err := r.balance(node, i); got != want {
				return fmt.Errorf("purse %d has %s, error %v; want %s", i, got, err, want) //nolint:errorlint // may be nil
			}
			return nil
		})
	}
}

func (r *deployRig) awaitStatus(node int, want string) {
	r.t.Helper()
	testkit.SucceedsSoon(r.t, func() error {
		if got := healthOf(r.procs[node].node).Sentence; !strings.Contains(got, want) {
			return fmt.Errorf("status %q, want %q", got, want)
		}
		return nil
	})
}

// stop leaves a checkpoint.
func (r *deployRig) stop(node int) {
	r.t.Helper()
	r.must(r.procs[node].Shutdown(r.t.Context()))
	r.procs[node] = nil
}

func TestRetypedFieldStopsTheStart(t *testing.T) {
	t.Parallel()
	eachSingleNode(t, func(t *testing.T, r *deployRig) {
		r.deploy(plainPurse, 0)
		r.fill(0, "a")
		says(t, r.refused("Purse { double cents 1 } Deposit { int64 cents 1 }", 0),
			`kind "purse": field 1 (cents) of shop.Purse was stored as int64, but is double`, "restore its type")
		r.deploy(noPurse, 0) // forgets nothing
		says(t, r.refused("Purse { int64 cents 1 } Deposit { sint64 cents 1 }", 0), "of shop.Deposit")
		r.deploy(bonusPurse, 0)
		r.awaitBalances(0, "100")
		asDouble := wireDeposit(0, "b", 0)
		asDouble.Payload = &granaryv1.Event_Protobuf{Protobuf: protowire.AppendFixed64([]byte{1<<3 | 1}, 1)}
		says(t, fmt.Sprint(r.send(0, asDouble)), "InvalidArgument", "field 1 (cents) of shop.Deposit has type int64")

		r.deploy(plainPurse, 0)
		const reused = "Purse { int64 cents 1 } Deposit { int64 cents 1, string note 2 }"
		says(t, r.refused(reused, 0), "has the number of the removed bonus", "--redefined-kinds=purse")
		r.redefined = []string{"purse"}
		r.deploy(reused, 0)
		r.redefined = nil
		r.deploy(reused, 0)
		r.awaitBalances(0, "100")
	})
}

// TestRetypedFieldWithoutARecordSuspends stands for a directory or a backup of 0.7.0.
func TestRetypedFieldWithoutARecordSuspends(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		r := newDeployRig(t, 1)
		r.standalone = true
		r.deploy(plainPurse, 0)
		r.fill(0, "a")
		r.must(r.procs[0].node.store.SetKinds(nil))
		r.stop(0)
		r.deploy("Purse { double cents 1 } Deposit { int64 cents 1 }", 0)
		_, err := r.balance(0, 0)
		says(t, fmt.Sprint(err), "is suspended", "field 1 (cents) of shop.Purse has type double", "repair the grain")
		r.awaitStatus(0, "suspended (see granary grain suspended)")
		for i := range purses {
			_, err := granaryv1.NewRepairServiceClient(dialProcess(t, r.procs[0])).Repair(t.Context(),
				&granaryv1.RepairRequest{Grain: fmt.Sprint("purse/", i)})
			if err != nil {
				t.Fatal(err)
			}
		}
		r.awaitBalances(0, "100")
	})
}

func TestRestoredNodeChecksItsKinds(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		r := newDeployRig(t, 1)
		r.deploy(plainPurse, 0)
		r.fill(0, "a")
		b, repository := r.bank(), testclient.NewRepository(t)
		b.BackUp(repository)
		recorded := b.Restore(repository, backup.RestoreOptions{})
		r.kill(0)
		r.dirs[0] = recorded
		says(t, r.refused("Purse { sint64 cents 1 } Deposit { int64 cents 1 }", 0), "was stored as int64")
		r.deploy(noPurse, 0)
		r.awaitStatus(0, `lacks the kind "purse"`)

		r.standalone, r.dirs[0] = true, t.TempDir()
		r.deploy(plainPurse, 0)
		r.fill(0, "a")
		r.must(r.procs[0].node.store.SetKinds(nil)) // as in 0.7.0
		b, repository = r.bank(), testclient.NewRepository(t)
		b.BackUp(repository)
		r.dirs[0] = b.Restore(repository, backup.RestoreOptions{})
		r.deploy(noPurse, 0)
		r.awaitStatus(0, `lacks the kind "purse"`)
		r.deploy(plainPurse, 0)
		r.awaitBalances(0, "100")
	})
}

func TestNewMemberWithARetypedFieldDoesNotServe(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		r := newDeployRig(t, 3)
		r.deploy(plainPurse, 0, 1, 2)
		r.fill(0, "a")
		r.kill(2)
		r.dirs[2] = t.TempDir()
		r.build("Purse { sint64 cents 1 } Deposit { int64 cents 1 }")
		p, err := Serve(t.Context(), r.options(2))
		if r.procs[2] = p; err == nil { // it had no current table in time
			err = <-p.node.Failed()
		}
		says(t, err.Error(), "was stored as int64, but is sint64")
		r.deploy(plainPurse, 2)
		r.awaitBalances(2, "100")
	})
}

func TestNewFieldWaitsForEveryNode(t *testing.T) {
	t.Parallel()
	for name, held := range map[string]bool{"rolling": false, "held": true} {
		simtime.Run(t, name, func(t *testing.T) {
			r := newDeployRig(t, 3)
			r.deploy(plainPurse, 0, 1, 2)
			if held {
				r.hold()
			}
			r.deploy(bonusPurse, 0)
			testkit.Eventually(t, "status names the inactive field", func() bool {
				return r.procs[0].node.admin.View().PendingUpgrade == "new fields of purse"
			})
			r.await("the field is announced", func(n *Node) bool {
				_, err := n.opts.Catalog.CheckEvent("purse", "shop.Deposit", wireDeposit(0, "", 5).GetProtobuf())
				return err != nil
			})
			const tooEarly = `field 2 (bonus) of shop.Deposit is new in kind "purse"; retry when every node has it`
			says(t, fmt.Sprint(r.send(0, jsonDeposit(0, "b"))), "FailedPrecondition", tooEarly)
			says(t, fmt.Sprint(r.send(0, wireDeposit(0, "b", 5))), tooEarly)
			says(t, fmt.Sprint(r.send(1, jsonDeposit(0, "b"))), `unknown field "bonus"`)
			says(t, fmt.Sprint(r.send(1, wireDeposit(0, "b", 5))), tooEarly)
			r.fill(0, "a")
			for i := range purses {
				r.sendSoon(0, relayed(wireDeposit(i, "c", 5), false))
			}
			r.awaitReports()
			r.awaitBalances(1, "100")

			r.deploy(bonusPurse, 1)
			r.deploy(bonusPurse, 2)
			if held {
				testkit.SucceedsSoon(t, func() error { _, err := r.tryFinalize(); return err })
			}
			for i := range purses {
				r.sendSoon(i%3, jsonDeposit(i, "b"))
			}
			r.awaitBalances(0, "310")

			r.deploy(plainPurse, 2)
			r.awaitStatus(0, "(n3) is unfit to lead: this binary lacks field 2 (bonus) of shop.Deposit")
			says(t, fmt.Sprint(r.send(2, wireDeposit(0, "d", 5))), "start a binary that has it")
		})
	}
}

func TestHeldNewFieldOnASingleNode(t *testing.T) {
	t.Parallel()
	eachSingleNode(t, func(t *testing.T, r *deployRig) {
		r.ignoreUnknownJSON = true
		r.deploy(plainPurse, 0)
		r.hold()
		r.deploy(bonusPurse, 0)
		says(t, fmt.Sprint(r.send(0, wireDeposit(0, "a", 5))), "no upgrade is held")

		// A gateway that has not heard of the field yet passes it on, so the leader checks too.
		n := r.procs[0].node
		kind, _ := n.opts.Catalog.Kind("purse")
		e := actors.Event{Kind: kind, Key: "0", Type: kind.Events()[0], Payload: wireDeposit(0, "", 5).GetProtobuf()}
		e.Message, _ = e.Type.Decode(e.Payload)
		testkit.Eventually(t, "the leader refuses the field", func() bool {
			done := make(chan struct{})
			b := &actors.Batch{Events: []actors.Event{e}, Done: func(*actors.Batch) { close(done) }}
			if n.Publish(t.Context(), n.Table().Shard("", "purse", "0"), b, true) != nil {
				return false
			}
			<-done
			return len(b.Results) == 1 && strings.Contains(b.Results[0].Reason, "is new in kind")
		})

		for i := range purses {
			r.sendSoon(0, jsonDeposit(i, "a"))
		}
		activated, err := r.tryFinalize()
		says(t, fmt.Sprint(activated, err), "[new fields of purse] <nil>")
		for i := range purses {
			r.sendSoon(0, jsonDeposit(i, "b"))
		}
		r.deploy(bonusPurse, 0)
		r.awaitBalances(0, "205")
	})
}

func TestMemberWithoutAKindDoesNotLead(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		r := newDeployRig(t, 3)
		r.shards = 4
		r.deploy(plainPurse, 0, 1, 2)
		r.deploy(noPurse, 2) // before any grain exists
		const lacks = `(n3) is unfit to lead: this binary lacks the kind "purse"`
		r.awaitStatus(0, lacks)
		r.fill(0, "a")
		r.stop(2)
		r.deploy(noPurse, 2)
		says(t, fmt.Sprint(r.procs[2].node.Ready()), `lacks the kind "purse"`)
		r.fill(0, "b")
		r.awaitBalances(1, "200")
		r.awaitStatus(0, lacks)
		for _, st := range r.procs[2].node.engine.Statuses() {
			if st.Leading {
				t.Errorf("the node leads: %+v", st)
			}
		}

		r.retired = []string{"purse"}
		r.deploy(noPurse, 2)
		r.awaitStatus(0, "healthy")
	})
}

func TestSingleNodeWithoutAKindDestroysNothing(t *testing.T) {
	t.Parallel()
	eachSingleNode(t, func(t *testing.T, r *deployRig) {
		r.deploy(plainPurse, 0)
		r.fill(0, "a")
		r.stop(0)
		r.deploy(plainPurse, 0)
		for i := range purses {
			r.sendSoon(0, relayed(wireDeposit(i, "b", 0), true))
		}
		for range 2 { // the second start follows a record of active kinds that lacks it
			r.deploy(noPurse, 0)
			r.awaitStatus(0, `lacks the kind "purse"; start a binary that has it, or retire it with --retired-kinds=purse`)
			time.Sleep(1200 * time.Millisecond) // the reminders are due
			n := r.procs[0].node
			if s := n.Stats(); s.Entries != 0 || n.Ready() == nil || !healthOf(n).Degraded {
				t.Fatalf("readiness %v, after %+v", n.Ready(), s)
			}
		}
		r.deploy(plainPurse, 0)
		r.awaitBalances(0, "200")

		r.retired = []string{"purse"}
		r.deploy(noPurse, 0)
		r.awaitStatus(0, "healthy")
		r.retired = nil
		r.deploy(noPurse, 0)
		r.sendSoon(0, relayed(wireDeposit(0, "c", 0), false))
		testkit.Eventually(t, "the send is a dead letter", func() bool { return r.procs[0].node.Stats().DeadLetters == 1 })
	})
}

// TestMissingKindIsFoundAfterACrash has its only grain in the log of one shard, and in no checkpoint.
func TestMissingKindIsFoundAfterACrash(t *testing.T) {
	t.Parallel()
	eachSingleNode(t, func(t *testing.T, r *deployRig) {
		r.deploy(plainPurse, 0)
		r.deploy(noPurse, 0)
		r.awaitStatus(0, "healthy") // a kind without grains may go
		r.deploy(plainPurse, 0)
		r.sendSoon(0, wireDeposit(0, "a", 0))
		r.deploy(noPurse, 0)
		r.await("no shard leads", func(n *Node) bool { return n.Stats().Unfit == r.shards })
	})
}

func TestMissingKindInADirectoryWithoutARecord(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		for want, active := range map[string]map[string]uint32{
			"healthy":                {"relay": 1}, // an earlier release has retired it
			`lacks the kind "purse"`: {"relay": 1, "purse": 1},
		} {
			r := newDeployRig(t, 1)
			r.standalone = true
			r.deploy(plainPurse, 0)
			r.fill(0, "a")
			store := r.procs[0].node.store
			if store.SetKinds(nil) != nil || store.SetActiveVersions(persistence.Versions{Cluster: 7, Kinds: active}) != nil {
				t.Fatal("cannot make it a directory of 0.7.0")
			}
			r.deploy(noPurse, 0)
			r.awaitStatus(0, want)
		}
	})
}
