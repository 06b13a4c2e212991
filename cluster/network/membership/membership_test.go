package membership

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
	"go.uber.org/goleak"

	"github.com/granary-dev/granary/test/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// hurry is the pace of the tests: about ten times that of a node.
var hurry = pace{
	probe: 100 * time.Millisecond, probeTimeout: 50 * time.Millisecond, suspicion: 6, gossip: 20 * time.Millisecond,
	deadGossip: time.Second, pushPull: 5 * time.Second, stream: time.Second, leave: 300 * time.Millisecond,
	rejoinSoon: 50 * time.Millisecond, rejoinLost: 200 * time.Millisecond, rejoinIdle: 500 * time.Millisecond,
	lookup: 300 * time.Millisecond,
}

// pause is the time between two checks that something does not happen.
const pause = 20 * time.Millisecond

var key1, key2 = bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 16)

// logged is a log that tests look into.
type logged struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logged) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *logged) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// newStore is the id of a new data folder.
func newStore() string {
	var b [storeBytes]byte
	_, _ = rand.Read(b[:])
	return hex.EncodeToString(b[:])
}

func options(seeds ...string) Options {
	return Options{
		Cluster: "test", Keys: [][]byte{key1}, Bind: "127.0.0.1:0", Seeds: seeds, Store: newStore(), Epoch: 1,
		Version: "0.4.0", Zone: "a", PeerAddress: "127.0.0.1:1", APIAddress: "127.0.0.1:2", pace: hurry,
	}
}

// start starts a node, whose log comes to the eye if the test fails.
func start(t *testing.T, o Options) *Membership {
	t.Helper()
	log := &logged{}
	if o.Logger == nil {
		o.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	m, err := Start(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
		if t.Failed() {
			t.Logf("log of %s:\n%s", m.Name(), log)
		}
	})
	return m
}

// until waits for a condition on the members that m sees.
func until(t *testing.T, m *Membership, what string, is func([]Member) bool) {
	t.Helper()
	testkit.SucceedsSoon(t, func() error {
		if all := m.Members(); !is(all) {
			return fmt.Errorf("%s: %s", what, show(all))
		}
		return nil
	})
}

func show(all []Member) string {
	var b strings.Builder
	for _, m := range all {
		fmt.Fprintf(&b, "\n  %s at %s: %s, node %d, epoch %d", m.Name, m.Address, m.Status, m.Node, m.Epoch)
	}
	return b.String()
}

// find is the member of a folder.
func find(all []Member, store string) Member {
	i := slices.IndexFunc(all, func(m Member) bool { return m.Store == store })
	if i < 0 {
		return Member{}
	}
	return all[i]
}

// see waits for a node to see the folder with the status.
func see(t *testing.T, m *Membership, store string, want Status) {
	t.Helper()
	until(t, m, fmt.Sprintf("%s sees %.8s %s", m.Name(), store, want), func(all []Member) bool { return find(all, store).Status == want })
}

// together waits for all to see all.
func together(t *testing.T, all ...*Membership) {
	t.Helper()
	for _, m := range all {
		for _, o := range all {
			see(t, m, o.o.Store, Alive)
		}
	}
}

// cut is a network that can be cut between two addresses.
type cut struct {
	mu   sync.Mutex
	gone map[[2]string]bool // from, to
}

func (c *cut) set(is bool, from, to *Membership) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.gone == nil {
		c.gone = map[[2]string]bool{}
	}
	c.gone[[2]string{from.Address(), to.Address()}] = is
}

// between cuts both ways, or joins again.
func (c *cut) between(is bool, a, b *Membership) { c.set(is, a, b); c.set(is, b, a) }

func (c *cut) has(from, to string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.gone[[2]string{from, to}]
}

// wrap puts the network in front of a node's own.
func (c *cut) wrap(t memberlist.NodeAwareTransport) memberlist.NodeAwareTransport {
	return &cutWire{NodeAwareTransport: t, cut: c, self: fmt.Sprintf("127.0.0.1:%d", t.(*wire).port())}
}

type cutWire struct {
	memberlist.NodeAwareTransport
	cut  *cut
	self string
}

func (w *cutWire) WriteTo(b []byte, addr string) (time.Time, error) {
	return w.WriteToAddress(b, memberlist.Address{Addr: addr})
}

func (w *cutWire) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	if w.cut.has(w.self, a.Addr) {
		return time.Now(), nil // lost
	}
	return w.NodeAwareTransport.WriteToAddress(b, a)
}

func (w *cutWire) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return w.DialAddressTimeout(memberlist.Address{Addr: addr}, timeout)
}

func (w *cutWire) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	if w.cut.has(w.self, a.Addr) || w.cut.has(a.Addr, w.self) {
		return nil, errors.New("cut")
	}
	return w.NodeAwareTransport.DialAddressTimeout(a, timeout)
}

// TestFindEachOther: three nodes with one seed find each other, and hear what each says of itself.
func TestFindEachOther(t *testing.T) {
	t.Parallel()
	a := start(t, options())
	o := options(a.Address())
	o.Zone, o.Node, o.ClusterID = "b", 2, 77
	b, c := start(t, o), start(t, options(a.Address()))
	together(t, a, b, c)
	got := find(c.Members(), b.o.Store)
	want := Member{Name: b.Name(), Address: b.Address(), Store: b.o.Store, Epoch: 1, Node: 2, Cluster: 77,
		PeerAddress: "127.0.0.1:1", APIAddress: "127.0.0.1:2", Zone: "b", Version: "0.4.0", GOARCH: b.o.GOARCH,
		Status: Alive, Since: got.Since}
	if got != want || got.Since.IsZero() {
		t.Fatalf("got %+v, want %+v", got, want)
	}
	if self := find(c.Members(), c.o.Store); !self.Self || self.Status != Alive {
		t.Fatalf("of itself it sees %+v", self)
	}
	if first := c.Members()[0]; first.Node != 2 {
		t.Fatalf("the member with an id is not the first: %s", show(c.Members()))
	}
}

// TestSetNode: the others hear of an id.
func TestSetNode(t *testing.T) {
	t.Parallel()
	a := start(t, options())
	b := start(t, options(a.Address()))
	together(t, a, b)
	b.SetNode(3, 5)
	until(t, a, "the id is heard of", func(all []Member) bool {
		m := find(all, b.o.Store)
		return m.Node == 3 && m.Cluster == 5
	})
}

// TestKilled: a process that dies is suspect, then dead, and stays in the view; one that leaves has left.
func TestKilled(t *testing.T) {
	t.Parallel()
	a := start(t, options())
	b, c := start(t, options(a.Address())), start(t, options(a.Address()))
	together(t, a, b, c)
	before := time.Now()
	if err := b.Kill(); err != nil {
		t.Fatal(err)
	}
	see(t, a, b.o.Store, Suspect)
	see(t, a, b.o.Store, Dead)
	see(t, c, b.o.Store, Dead)
	if since := find(a.Members(), b.o.Store).Since; since.Before(before) || since.After(time.Now()) {
		t.Fatalf("dead since %v, killed at %v", since, before)
	}
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	see(t, a, c.o.Store, Left)
	time.Sleep(hurry.deadGossip + 5*hurry.probe) // memberlist forgets it
	see(t, a, b.o.Store, Dead)
}

// TestRestart: a process that starts again under the next epoch takes the place of the former one, at once.
func TestRestart(t *testing.T) {
	t.Parallel()
	a := start(t, options())
	o := options(a.Address())
	b := start(t, o)
	c := start(t, options(a.Address()))
	together(t, a, b, c)
	_ = b.Kill()
	o.Epoch, o.Bind = 2, b.Address()
	b2 := start(t, o)
	for _, m := range []*Membership{a, c} {
		until(t, m, "the new life is seen, and it alone", func(all []Member) bool {
			l := find(all, o.Store)
			return len(all) == 3 && l.Epoch == 2 && l.Name == b2.Name() && l.Status == Alive
		})
	}
	for range 40 { // the former life is held dead meanwhile
		if all := a.Members(); len(all) != 3 || find(all, o.Store).Epoch != 2 {
			t.Fatalf("a former life came back: %s", show(all))
		}
		time.Sleep(hurry.probe / 3)
	}
}

// TestHeals: a partition heals though no seed is alive any more.
func TestHeals(t *testing.T) {
	t.Parallel()
	network := &cut{}
	node := func(seeds ...string) *Membership {
		o := options(seeds...)
		o.wrap = network.wrap
		return start(t, o)
	}
	seed := node()
	b, c, d := node(seed.Address()), node(seed.Address()), node(seed.Address())
	together(t, seed, b, c, d)
	_ = seed.Kill()
	network.between(true, b, d)
	network.between(true, c, d)
	for _, m := range []*Membership{b, c} {
		see(t, m, d.o.Store, Dead)
		see(t, d, m.o.Store, Dead)
	}
	see(t, b, c.o.Store, Alive)
	time.Sleep(hurry.deadGossip + 5*hurry.probe) // long enough for memberlist to forget the others
	see(t, d, b.o.Store, Dead)
	network.between(false, b, d)
	network.between(false, c, d)
	together(t, b, c, d)
}

// TestRemembered: a process whose seeds are all gone finds the others where an earlier one saw them.
func TestRemembered(t *testing.T) {
	t.Parallel()
	a := start(t, options())
	var mu sync.Mutex
	var known []string
	o := options(a.Address())
	o.Remember = func(addresses []string) { mu.Lock(); known = addresses; mu.Unlock() }
	b := start(t, o)
	c := start(t, options(a.Address()))
	together(t, a, b, c)
	until(t, b, "both are remembered", func([]Member) bool {
		mu.Lock()
		defer mu.Unlock()
		return slices.Contains(known, a.Address()) && slices.Contains(known, c.Address()) && len(known) == 2
	})
	_ = b.Close()
	_ = a.Close()
	mu.Lock()
	o.Epoch, o.Known = 2, known
	mu.Unlock()
	together(t, start(t, o), c)
}

// TestSlowNames: a name that is not answered keeps nobody from joining by other ways, nor from closing; each try asks anew.
func TestSlowNames(t *testing.T) {
	t.Parallel()
	a := start(t, options())
	_, port, _ := net.SplitHostPort(a.Address())
	var mu sync.Mutex
	asked := 0
	o := options("slow.example:"+port, "late.example:"+port)
	o.resolve = func(ctx context.Context, host string) ([]netip.Addr, error) {
		if host == "slow.example" {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		mu.Lock()
		defer mu.Unlock()
		if asked++; asked < 3 {
			return nil, errors.New("no such host")
		}
		return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
	}
	b := start(t, o)
	together(t, a, b)
	began := time.Now()
	_ = b.Kill()
	if took := time.Since(began); took > 10*time.Second {
		t.Fatalf("closing took %v", took)
	}
}

// TestOneWay: a node that does not get a member's answers suspects it, and goes on doing so; nobody holds it dead, as it
// answers others.
func TestOneWay(t *testing.T) {
	t.Parallel()
	network := &cut{}
	node := func(seeds ...string) *Membership {
		o := options(seeds...)
		o.wrap = network.wrap
		return start(t, o)
	}
	a := node()
	b, c := node(a.Address()), node(a.Address())
	together(t, a, b, c)
	network.set(true, b, a)
	see(t, a, b.o.Store, Suspect)
	since := find(a.Members(), b.o.Store).Since
	for range 50 {
		if m := find(c.Members(), b.o.Store); m.Status == Dead {
			t.Fatalf("held dead: %+v", m)
		}
		time.Sleep(pause)
	}
	if m := find(a.Members(), b.o.Store); m.Status != Suspect || m.Since != since {
		t.Errorf("suspect since %v, now %s since %v", since, m.Status, m.Since)
	}
	network.set(false, b, a)
	together(t, a, b, c)
}

// TestManyTogether: a dozen nodes that know but one seed see each other, and all see that one of them is gone. Who suspected
// it just before takes it for dead, not for one that left.
func TestManyTogether(t *testing.T) {
	t.Parallel()
	var all []*Membership
	for i := range 12 {
		o := options()
		o.pace.probe, o.pace.probeTimeout, o.pace.gossip = 2*time.Second, time.Second, 50*time.Millisecond
		if i > 0 {
			o.Seeds = []string{all[0].Address()}
		}
		all = append(all, start(t, o))
	}
	together(t, all...)
	_ = all[5].Close()
	for i, m := range all {
		if i != 5 {
			until(t, m, m.Name()+" sees one go", func(seen []Member) bool { return find(seen, all[5].o.Store).Status >= Dead })
		}
	}
}

// TestEnd: to close twice, to kill what is closed, and to use what is closed does no harm; and nothing of it runs on.
func TestEnd(t *testing.T) {
	for _, end := range []func(*Membership) error{(*Membership).Close, (*Membership).Kill} {
		var asking atomic.Int32
		o := options("slow.example:1")
		o.resolve = func(ctx context.Context, _ string) ([]netip.Addr, error) {
			asking.Add(1)
			<-ctx.Done()
			time.Sleep(3 * pause)
			asking.Add(-1)
			return nil, ctx.Err()
		}
		m := start(t, o)
		until(t, m, "a name is asked for", func([]Member) bool { return asking.Load() == 1 })
		var all sync.WaitGroup
		for range 4 {
			all.Go(func() {
				_ = end(m)
				if asking.Load() != 0 {
					t.Error("something runs on")
				}
			})
		}
		all.Wait()
		_, _ = m.Close(), m.Kill()
		m.SetNode(1, 2)
		if n := len(m.Members()); n != 1 {
			t.Fatalf("%d members", n)
		}
	}
}
