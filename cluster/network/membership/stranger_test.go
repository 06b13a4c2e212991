package membership

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
)

// apart sees to it that two nodes do not find each other, though each has the other for a seed and tries many times.
func apart(t *testing.T, a, b *Membership) {
	t.Helper()
	for range 60 {
		for _, m := range []*Membership{a, b} {
			if all := m.Members(); len(all) != 1 {
				t.Fatalf("strangers came together: %s", show(all))
			}
		}
		time.Sleep(pause)
	}
}

func warnings(log *logged) Options {
	o := options()
	o.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	return o
}

func TestStartingSeedCausesNoWarning(t *testing.T) {
	log, now := &logged{}, begin
	o := warnings(log)
	o.Seeds, o.Now = []string{"seed"}, func() time.Time { return now }
	m := &Membership{o: o, ctx: t.Context(), log: o.Logger, failure: map[string]string{}, started: now}
	for want := range 2 {
		m.failed("seed", "connect: connection refused")
		if got := strings.Count(log.String(), "cannot join seed"); got != want {
			t.Errorf("got %d warnings after %v", got, now.Sub(begin))
		}
		now = now.Add(seedStartup)
	}
}

// TestOtherName: clusters of different names stay apart, and the log says once who it was.
func TestOtherName(t *testing.T) {
	t.Parallel()
	log, theirs := &logged{}, &logged{}
	a := start(t, warnings(log))
	o := warnings(theirs)
	o.Cluster, o.Seeds = "other", []string{a.Address()}
	b := start(t, o)
	apart(t, a, b)
	if n := strings.Count(log.String(), "theirs=other ours=test from=127.0.0.1"); n != 1 {
		t.Errorf("the stranger was named %d times, not once:\n%s", n, log)
	}
	if n := strings.Count(theirs.String(), "cannot join seed"); n != 1 ||
		!strings.Contains(theirs.String(), "cluster names match") {
		t.Errorf("the one that tried was told %d times why it may have failed, not once:\n%s", n, theirs)
	}
}

// TestOtherKey: nodes with different keys stay apart, and so do those with and without one.
func TestOtherKey(t *testing.T) {
	t.Parallel()
	for name, keys := range map[string][][]byte{"another": {key2}, "none": nil} {
		t.Run(name, func(t *testing.T) {
			log, theirs := &logged{}, &logged{}
			a := start(t, warnings(log))
			o := warnings(theirs)
			o.Keys, o.Insecure, o.Seeds = keys, true, []string{a.Address()}
			b := start(t, o)
			apart(t, a, b)
			if n := strings.Count(log.String(), "\n"); n == 0 || n > 3 {
				t.Errorf("%d warnings for one stranger:\n%s", n, log)
			}
			if n := strings.Count(theirs.String(), "cannot join seed"); n != 1 ||
				!strings.Contains(theirs.String(), "gossip keys match") {
				t.Errorf("the one that tried was told %d times why it may have failed, not once:\n%s", n, theirs)
			}
		})
	}
}

// TestRotation: a cluster comes from one key to another node by node, without falling apart in between.
func TestRotation(t *testing.T) {
	t.Parallel()
	steps := [][][]byte{{key1}, {key1, key2}, {key2, key1}, {key2}}
	var o [3]Options
	var m [3]*Membership
	for i := range o {
		o[i] = options()
		m[i] = start(t, o[i])
		for j := range i {
			o[i].Seeds = append(o[i].Seeds, m[j].Address())
		}
		o[i].Bind = m[i].Address()
		_ = m[i].Kill()
	}
	for step, keys := range steps {
		for i := range o {
			if step > 0 {
				_ = m[i].Close()
			}
			o[i].Keys, o[i].Epoch = keys, o[i].Epoch+1
			o[i].Seeds = nil
			for j := range m {
				if j != i {
					o[i].Seeds = append(o[i].Seeds, m[j].Address())
				}
			}
			m[i] = start(t, o[i])
			if step > 0 {
				together(t, m[:]...)
			}
		}
		together(t, m[:]...)
	}
}

// TestNoKey: without a key a node starts only alone on its own machine, or when that is allowed.
func TestNoKey(t *testing.T) {
	for _, test := range []struct {
		bind, seed string
		insecure   bool
		want       string
	}{
		{"127.0.0.1:0", "", false, ""},
		{"localhost:0", "", false, ""},
		{"[::1]:7946", "", false, ""},
		{"127.0.0.1:0", "127.0.0.1:7946", false, "a joining node would trust"},
		{"127.0.0.1:0", "127.0.0.1:7946", true, ""},
		{"0.0.0.0:7946", "", false, "anyone who can reach 0.0.0.0:7946 could join"},
		{":7946", "", false, "anyone who can reach :7946 could join"},
		{"10.0.0.1:7946", "", false, "anyone who can reach 10.0.0.1:7946"},
		{"10.0.0.1:7946", "", true, ""},
	} {
		o := options()
		o.Keys, o.Bind, o.Insecure = nil, test.bind, test.insecure
		if test.seed != "" {
			o.Seeds = []string{test.seed}
		}
		err := o.Check()
		if test.want == "" && err != nil || test.want != "" && (!errors.Is(err, ErrNoKey) || !strings.Contains(err.Error(), test.want)) {
			t.Errorf("%+v: %v", test, err)
		}
	}
}

// TestCheck: wrong options are named, all at once.
func TestCheck(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		change func(*Options)
		want   []string
	}{
		{func(o *Options) { o.Store = "abc"; o.Epoch = 0; o.Node = 1 << 32 },
			[]string{`store id "abc" is not 32 hex digits`, "the boot epoch is 0",
				"node id 4294967296 exceeds the maximum of 4294967295"}},
		{func(o *Options) { o.Cluster = strings.Repeat("x", 256) }, []string{"invalid cluster name of 256 bytes"}},
		{func(o *Options) { o.Keys = [][]byte{key1, {1, 2, 3}} },
			[]string{"gossip key 2 is 3 bytes; must be 16, 24 or 32"}},
		{func(o *Options) { o.Bind = "127.0.0.1" }, []string{`gossip address "127.0.0.1": expected HOST:PORT`}},
		{func(o *Options) { o.Bind = "127.0.0.1:70000" }, []string{`port "70000" is not a number from 1 to 65535`}},
		{func(o *Options) { o.Seeds = []string{"a.example", ":1", "a:0"} },
			[]string{`seed "a.example": expected HOST:PORT`, `seed ":1" has no host`, `seed "a:0": port "0"`}},
		{func(o *Options) { o.Zone = "\xff" }, []string{"is not UTF-8"}},
		{func(o *Options) { o.Zone = strings.Repeat("z", 450) },
			[]string{"is 534 bytes, over the limit of 512", "the peer address (11)", "the zone (450)"}},
	} {
		o := options()
		test.change(&o)
		_, err := Start(o)
		for _, want := range test.want {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%v\n does not say: %s", err, want)
			}
		}
	}
	o := options()
	o.Advertise = "0.0.0.0:1"
	if _, err := Start(o); err == nil || !strings.Contains(err.Error(), "0.0.0.0 is not reachable") {
		t.Error(err)
	}
	a := start(t, options())
	o = options()
	o.Bind = a.Address()
	if _, err := Start(o); err == nil || !strings.Contains(err.Error(), "gossip at "+a.Address()) || !strings.Contains(err.Error(), "in use") {
		t.Error(err)
	}
}

// TestBind: a name is bound to its address and to no other, and all interfaces are told of as one that can be reached.
func TestBind(t *testing.T) {
	t.Parallel()
	o := options()
	o.Bind = "localhost:0"
	a := start(t, o)
	if host, _, _ := net.SplitHostPort(a.Address()); host != "127.0.0.1" {
		t.Errorf("localhost is %s", host)
	}
	if at := a.wire.GetAutoBindPort(); fmt.Sprint("127.0.0.1:", at) != a.Address() {
		t.Errorf("bound to %d, told of as %s", at, a.Address())
	}
	o = options()
	o.Bind, o.Advertise = ":0", "127.0.0.1"
	if host, _, _ := net.SplitHostPort(start(t, o).Address()); host != "127.0.0.1" {
		t.Errorf("told of as %s", host)
	}
	o = options()
	o.Bind = ":0"
	b, err := Start(o)
	if err != nil {
		if !strings.Contains(err.Error(), "no private IP address found") {
			t.Error(err)
		}
		return
	}
	defer func() { _ = b.Close() }()
	if host, _, _ := net.SplitHostPort(b.Address()); net.ParseIP(host).IsUnspecified() {
		t.Errorf("told of as %s", b.Address())
	}
}

// TestLargestMetadata: what just fits at the start goes out whatever the node's id and cluster come to be.
func TestLargestMetadata(t *testing.T) {
	t.Parallel()
	o := options()
	for o.Check() == nil {
		o.Zone += "z"
	}
	o.Zone = o.Zone[1:]
	a := start(t, options())
	o.Seeds = []string{a.Address()}
	b := start(t, o)
	b.SetNode(1<<32-1, 1<<64-1)
	until(t, a, "the largest metadata is heard of", func(all []Member) bool {
		m := find(all, o.Store)
		return m.Node == 1<<32-1 && m.Cluster == 1<<64-1 && m.Zone == o.Zone
	})
}

// TestNoNodeOfOurs: programs that have the key and are no node of ours, or say what no node says, enter no view.
func TestNoNodeOfOurs(t *testing.T) {
	t.Parallel()
	log := &logged{}
	a := start(t, warnings(log))
	good := metadata{store: newStore(), epoch: 3, version: "0.4.0"}
	for i, guest := range []struct {
		name string
		meta []byte
	}{
		{"consul-1", []byte("no metadata of ours")},
		{"consul-2", nil},
		{lifeName(good.store, 3, 7) + "x", good.encode()},
		{lifeName(good.store, 4, 7), good.encode()},
		{lifeName(newStore(), 3, 7), good.encode()},
		{lifeName(good.store, 3, 8), append(good.encode(), make([]byte, 600)...)},
	} {
		c := memberlist.DefaultLANConfig()
		c.Name, c.Label, c.SecretKey, c.BindAddr, c.BindPort, c.AdvertisePort = guest.name, "test", key1, "127.0.0.1", 0, 0
		c.Delegate = stranger{guest.meta[:min(len(guest.meta), maxMetadata)]}
		c.LogOutput = &logged{}
		l, err := memberlist.Create(c)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := l.Join([]string{a.Address()}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(pause)
		if all := a.Members(); len(all) != 1 {
			t.Errorf("guest %d entered: %s", i, show(all))
		}
		if err := l.Shutdown(); err != nil {
			t.Fatal(err)
		}
	}
	huge := &memberlist.Node{Name: lifeName(good.store, 3, 8), Addr: net.IPv4(127, 0, 0, 1).To4(), Port: 1, Meta: make([]byte, 513)}
	if err := (delegate{a}).NotifyAlive(huge); err == nil || !strings.Contains(err.Error(), "513 bytes") {
		t.Error(err)
	}
	nowhere := &memberlist.Node{Name: lifeName(good.store, 3, 8), Addr: []byte{1, 2, 3}, Port: 1, Meta: good.encode()}
	if err := (delegate{a}).NotifyAlive(nowhere); err == nil ||
		!strings.Contains(err.Error(), "invalid member address: 3 bytes") {
		t.Error(err)
	}
	if n := strings.Count(log.String(), "\n"); n > 8 {
		t.Errorf("%d warnings:\n%s", n, log)
	}
}

// stranger says of itself what it likes.
type stranger struct{ meta []byte }

func (s stranger) NodeMeta(int) []byte           { return s.meta }
func (stranger) NotifyMsg([]byte)                {}
func (stranger) GetBroadcasts(_, _ int) [][]byte { return nil }
func (stranger) LocalState(bool) []byte          { return nil }
func (stranger) MergeRemoteState([]byte, bool)   {}

// TestCrowd: no more processes are listened to than the bound.
func TestCrowd(t *testing.T) {
	t.Parallel()
	a := start(t, options())
	node := func() *memberlist.Node {
		meta := metadata{store: newStore(), epoch: 1}
		return &memberlist.Node{Name: lifeName(meta.store, 1, 0), Addr: net.IPv4(127, 0, 0, 1).To4(), Port: 1, Meta: meta.encode()}
	}
	d := delegate{a}
	first := node()
	for n := first; ; n = node() {
		if err := d.NotifyAlive(n); err != nil {
			if !strings.Contains(err.Error(), "limit of 1024 gossip members") {
				t.Fatal(err)
			}
			break
		}
		d.NotifyJoin(n)
	}
	if n := len(a.Members()); n != maxMembers {
		t.Fatalf("%d members", n)
	}
	if err := d.NotifyAlive(first); err != nil {
		t.Fatalf("one that is in already: %v", err)
	}
}

// TestCopiedFolder: two processes on copies of one data folder are seen as two, and the log says so.
func TestCopiedFolder(t *testing.T) {
	t.Parallel()
	log := &logged{}
	a := start(t, warnings(log))
	o := options(a.Address())
	b, c := start(t, o), start(t, o)
	until(t, a, "both are seen", func(all []Member) bool { return len(all) == 3 })
	until(t, a, "the copy is logged", func([]Member) bool { // that follows the change of the view
		return strings.Contains(log.String(), "copies of the same data directory")
	})
	_ = c.Kill()
	until(t, a, "the one that is left is seen", func(all []Member) bool { return len(all) == 2 && find(all, o.Store).Name == b.Name() })
}

// TestOtherClusterOfTheName: gossip joins clusters of one name and key; the log says so, and the view which is which.
func TestOtherClusterOfTheName(t *testing.T) {
	t.Parallel()
	log := &logged{}
	o := warnings(log)
	o.Node, o.ClusterID = 1, 100
	a := start(t, o)
	o = options(a.Address())
	o.Node, o.ClusterID = 1, 200
	b := start(t, o)
	together(t, a, b)
	if n := strings.Count(log.String(), "of a different cluster with the same name"); n != 1 {
		t.Errorf("told %d times, not once: %s", n, log)
	}
}

// TestGarbage: packets and streams that are damaged in all ways neither stop a node nor fill its log.
func TestGarbage(t *testing.T) {
	t.Parallel()
	seed := rand.Uint64()
	if s := os.Getenv("GARBAGE_SEED"); s != "" {
		seed, _ = strconv.ParseUint(s, 10, 64)
	}
	t.Logf("to repeat: GARBAGE_SEED=%d go test ./cluster/network/membership -run TestGarbage", seed)
	rnd := rand.New(rand.NewPCG(seed, 0))
	tap := &tap{}
	log := &logged{}
	node := func(o Options, seeds ...string) *Membership {
		o.Keys, o.Insecure, o.Seeds, o.wrap = nil, true, seeds, tap.wrap
		return start(t, o)
	}
	a := node(warnings(log))
	b := node(options(), a.Address())
	together(t, a, b)
	until(t, a, "packets were heard", func([]Member) bool { return tap.len() > 20 })
	udp, err := net.Dial("udp", a.Address())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = udp.Close() }()
	for i := range 3000 {
		p := tap.pick(rnd)
		switch rnd.IntN(4) {
		case 0: // bits flip
			for range 1 + rnd.IntN(4) {
				p[rnd.IntN(len(p))] ^= 1 << rnd.IntN(8)
			}
		case 1: // the end is lost
			p = p[:rnd.IntN(len(p)+1)]
		case 2: // behind the label there is anything
			for j := 6; j < len(p); j++ {
				p[j] = byte(rnd.Uint32())
			}
		case 3: // a length is huge
			if len(p) > 10 {
				binary.BigEndian.PutUint32(p[6+rnd.IntN(len(p)-9):], rnd.Uint32())
			}
		}
		if i%30 != 0 {
			_, _ = udp.Write(p)
			continue
		}
		if c, err := net.DialTimeout("tcp", a.Address(), time.Second); err == nil {
			_, _ = c.Write(p)
			_ = c.Close()
		}
	}
	together(t, a, b)
	if n := strings.Count(log.String(), "\n"); n > 2*maxLines {
		t.Errorf("%d warnings", n)
	}
}

// tap keeps what goes over the wire.
type tap struct {
	mu      sync.Mutex
	packets [][]byte
}

func (t *tap) wrap(w memberlist.NodeAwareTransport) memberlist.NodeAwareTransport {
	return &tapWire{w, t}
}

func (t *tap) len() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.packets)
}

func (t *tap) pick(rnd *rand.Rand) []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.packets[rnd.IntN(len(t.packets))])
}

type tapWire struct {
	memberlist.NodeAwareTransport
	tap *tap
}

func (w *tapWire) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	w.tap.mu.Lock()
	if len(w.tap.packets) < 1000 {
		w.tap.packets = append(w.tap.packets, slices.Clone(b))
	}
	w.tap.mu.Unlock()
	return w.NodeAwareTransport.WriteToAddress(b, a)
}

// TestIdleConnections: connections that say nothing are bounded in number, and do not keep a node from closing.
func TestIdleConnections(t *testing.T) {
	t.Parallel()
	a := start(t, options())
	var conns []net.Conn
	dial := func() {
		c, err := net.DialTimeout("tcp", a.Address(), time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		conns = append(conns, c)
	}
	for range 2 * maxStreams {
		dial()
	}
	most := 0
	until(t, a, "as many are taken as the bound", func([]Member) bool {
		dial() // the first may have ended before this looks
		a.wire.mu.Lock()
		defer a.wire.mu.Unlock()
		most = max(most, a.wire.took)
		return a.wire.took == maxStreams
	})
	if most > maxStreams {
		t.Fatalf("%d connections taken", most)
	}
	until(t, a, "they are closed in the end", func([]Member) bool {
		a.wire.mu.Lock()
		defer a.wire.mu.Unlock()
		return a.wire.took == 0 && len(a.wire.open) == 0
	})
	before := len(conns)
	for range maxStreams {
		dial()
	}
	_ = a.Close()
	for _, c := range conns[before:] {
		_ = c.SetReadDeadline(time.Now().Add(hurry.stream / 2)) // by itself it would end later
		if _, err := c.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("a connection outlived its node: %v", err)
		}
	}
	for _, c := range conns {
		_ = c.Close()
	}
}

// TestReadKeys: each way to write a key, and each way to get it wrong.
func TestReadKeys(t *testing.T) {
	path := filepath.Join(t.TempDir(), "gossip.key")
	for _, test := range []struct {
		text string
		keys []int // their lengths
		want string
	}{
		{"00112233445566778899aabbccddeeff\n", []int{16}, ""},
		{"# now\nAAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=\n\n# before\n  00112233445566778899aabbccddeeff  ", []int{32, 16}, ""},
		{"AAECAwQFBgcICQoLDA0ODxAREhMUFRYX", []int{24}, ""},
		{"AAECAwQFBgcICQoLDA0ODw", []int{16}, ""},
		{"", nil, path + ": no key found; a key is 16, 24 or 32 random bytes in base64 or hex; generate one with: " +
			"openssl rand -base64 32"},
		{"# nothing\n", nil, "no key found"},
		{"\nsecret!\n", nil, path + ", line 2: neither base64 nor hex (7 characters); a key is 16"},
		{"00112233", nil, "line 1: 4 bytes; a key is 16"},
		{"00112233445566778899aabbccddeeff\n00112233445566778899AABBCCDDEEFF", nil, "line 2: duplicate key"},
		{many(17), nil, "more than 16 keys"},
	} {
		if err := os.WriteFile(path, []byte(test.text), 0o600); err != nil {
			t.Fatal(err)
		}
		keys, err := ReadKeys(path)
		var got []int
		for _, k := range keys {
			got = append(got, len(k))
		}
		if !slices.Equal(got, test.keys) || (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%q: %v, %v", test.text, got, err)
		}
		if err != nil && strings.Contains(err.Error(), "secret") {
			t.Errorf("the error tells the key: %v", err)
		}
	}
	if _, err := ReadKeys(path + "-not"); !errors.Is(err, os.ErrNotExist) {
		t.Error(err)
	}
}

func many(n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, "%032x\n", i)
	}
	return b.String()
}
