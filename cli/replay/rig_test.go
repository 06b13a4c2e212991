package replay_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cli/commands"
	"github.com/granary-dev/granary/cli/replay"
	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/samples/probe"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/retention"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func catalogOf(kinds ...*grains.Definition) *grains.Catalog {
	c, err := grains.NewCatalog(append(kinds, retention.Kind.MustDefine())...)
	if err != nil {
		panic(err)
	}
	return c
}

// rig is a node and its command line.
type rig struct {
	t       testing.TB
	catalog *grains.Catalog
	addr    string
	conn    *grpc.ClientConn
	archive string // a directory
	stop    func()
}

func serve(t testing.TB, o node.ProcessOptions) *rig {
	s := testnode.Serve(t, o)
	return &rig{t: t, catalog: o.Catalog, addr: s.Addr(), conn: s.Conn, stop: s.Stop}
}

// standalone starts a node with a shared archive.
func standalone(t testing.TB, catalog *grains.Catalog, shards int) *rig {
	dir := t.TempDir()
	r := serve(t, node.ProcessOptions{Options: node.Options{DataDir: t.TempDir(), Catalog: catalog, Shards: shards,
		Archive: node.ArchiveOptions{Shared: archive.NewDir(vfs.Default, dir)}}})
	r.archive = dir
	return r
}

// with returns the command line of another binary.
func (r *rig) with(t testing.TB, catalog *grains.Catalog) *rig {
	other := *r
	other.t, other.catalog = t, catalog
	return &other
}

func (r *rig) run(line, input string) (out, errs string, exit int) {
	var stdout, stderr strings.Builder
	exit = commands.Run(r.t.Context(), commands.Environment{Args: strings.Fields(line), Catalog: r.catalog,
		In: strings.NewReader(input), Out: &stdout, Err: &stderr, Getenv: func(name string) string {
			return map[string]string{"GRANARY_TARGET": r.addr}[name]
		}})
	return stdout.String(), stderr.String(), exit
}

func (r *rig) must(line string) string {
	r.t.Helper()
	out, errs, exit := r.run(line, "")
	if exit != 0 {
		r.t.Fatalf("granary %s: exit %d: %s%s", line, exit, out, errs)
	}
	return out
}

// fails expects an exit code, and texts in either output.
func (r *rig) fails(line string, want int, texts ...string) {
	r.t.Helper()
	out, errs, exit := r.run(line, "")
	if exit != want || slices.ContainsFunc(texts, func(s string) bool { return !strings.Contains(out+errs, s) }) {
		r.t.Errorf("granary %s: exit %d, want %d with %q:\n%s%s", line, exit, want, texts, out, errs)
	}
}

func (r *rig) seal()               { r.t.Helper(); r.must("storage compact --wait") }
func (r *rig) fromArchive() string { return " --archive file://" + r.archive }

func (r *rig) backUp() (flag string) {
	r.t.Helper()
	url := "file://" + r.t.TempDir()
	r.must("backup create " + url)
	return " --from-backup " + url
}

// result is the JSON output of a replay.
type result struct {
	replay.Counts
	Differences []struct {
		Category, Name          string
		Added, Removed, Changed int
	}
	Backtest      *replay.Backtest
	ExpiredShards []uint64
	SealedOnly    *replay.Sealed
	exit          int
}

// tally counts differences by names such as "reply changed".
type tally map[string]int

func (r result) tally() tally {
	all := tally{}
	for _, d := range r.Differences {
		for how, n := range map[string]int{" added": d.Added, " removed": d.Removed, " changed": d.Changed} {
			if n > 0 {
				all[d.Category+how] += n
			}
		}
	}
	return all
}

func (r *rig) replay(arguments, input string) (res result) {
	r.t.Helper()
	out, errs, exit := r.run("replay -o json "+arguments, input)
	if err := json.Unmarshal([]byte(out), &res); err != nil {
		r.t.Fatalf("granary replay %s: exit %d: %s%s", arguments, exit, out, errs)
	}
	res.exit = exit
	return res
}

// inParts adds up the results of n parts.
func (r *rig) inParts(n int, arguments, input string) (sum result) {
	r.t.Helper()
	sum.Backtest = &replay.Backtest{}
	for i := range n {
		part := r.replay(fmt.Sprintf("%s --part %d/%d", arguments, i+1, n), input)
		sum.Counts.Add(part.Counts)
		sum.Differences, sum.exit = append(sum.Differences, part.Differences...), max(sum.exit, part.exit)
		if part.Backtest != nil {
			sum.Backtest.Add(part.Backtest)
		}
	}
	return sum
}

func event(grain string, m proto.Message) *v1.Event {
	payload, err := proto.Marshal(m)
	if err != nil {
		panic(err)
	}
	return &v1.Event{Grain: grain, Type: string(proto.MessageName(m)), Payload: &v1.Event_Protobuf{Protobuf: payload}}
}

// publish accepts rejections and dead letters.
func (r *rig) publish(events ...*v1.Event) {
	r.t.Helper()
	p, err := client.NewProducer(r.conn, client.ProducerOptions{})
	check(r.t, err)
	defer p.Close()
	for batch := range slices.Chunk(events, client.MaxBatchEvents) {
		check(r.t, p.PublishBatch(r.t.Context(), batch, func(client.BatchResult) {}))
	}
	check(r.t, p.Flush(r.t.Context()))
}

func (r *rig) probeState(grain string) *probev1.Probe {
	r.t.Helper()
	res, err := v1.NewGrainServiceClient(r.conn).Get(r.t.Context(), &v1.GetRequest{Grain: grain})
	check(r.t, err)
	s := &probev1.Probe{}
	check(r.t, res.GetState().UnmarshalTo(s))
	return s
}

// The kind "till" sells Value items at the price Amount. Version 1 forgets the quantity.
type sale = probev1.Append

type sell = func(*grains.Turn, *probev1.Probe, *sale) error

const (
	largeSale   = 100
	maxQuantity = 4
	unlucky     = 13
)

func book(t *grains.Turn, s *probev1.Probe, cost int64) error {
	s.Balance += cost
	t.Reply(&probev1.Reply{Value: uint64(cost)})
	t.Send("probe/sales", &probev1.Measured{Amount: cost})
	if cost >= largeSale {
		t.Publish("till.large", &probev1.Announced{Value: uint64(cost)})
		t.After(time.Hour, &probev1.Forget{})
	}
	return nil
}

func wrongSale(t *grains.Turn, s *probev1.Probe, e *sale) error {
	switch e.Value {
	case 0:
		return grains.Reject("no items")
	case unlucky:
		return errors.New("a dead letter")
	}
	return book(t, s, e.Amount)
}

func fixedSale(t *grains.Turn, s *probev1.Probe, e *sale) error {
	if e.Value > maxQuantity {
		s.Balance = -1 // nodes, replays and rebuilds must all undo this
		return grains.Reject("too many items")
	}
	return book(t, s, int64(e.Value)*e.Amount)
}

func closeTill(t *grains.Turn, _ *probev1.Probe, _ *probev1.Forget) error {
	t.Delete()
	return nil
}

// tills returns a catalog in which each handler is one version of the kind.
func tills(versions ...sell) *grains.Catalog {
	k := grains.Kind[*probev1.Probe]{Name: "till", SnapshotEvery: 4, Streams: []string{"till.large"}}
	for _, handler := range versions {
		if k.Version > 0 {
			k.Earlier = append(k.Earlier, grains.Logic[*probev1.Probe]{Version: k.Version, Handlers: k.Handlers})
		}
		k.Version++
		k.Handlers = grains.Handlers[*probev1.Probe]{grains.On(handler), grains.On(closeTill)}
	}
	return catalogOf(k.MustDefine(), probe.Kind.MustDefine())
}
