//go:build unix

package commands

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/cli/config"
	"github.com/granary-dev/granary/cli/fleet"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// asFakeNode in the environment makes this test's binary one that runs fake nodes: "well" ones, "dying" ones, which end at
// once, "stubborn" ones, which do not end when they are asked to, and "alone" ones, which know of no others.
const asFakeNode = "FAKE_NODE"

// fakeNodeProcess is `start --config FILE` of the fake binary. It takes the file as the real one does, listens at all of its
// ports, and calls the cluster healthy when it reaches the gossip port of every node.
func fakeNodeProcess(args []string) int {
	mode := os.Getenv(asFakeNode)
	if len(args) != 3 || args[0] != "start" || args[1] != "--config" || mode == "dying" {
		fmt.Fprintln(os.Stderr, "the fake node dies, as told")
		return 7
	}
	c, err := config.Load(config.Sources{File: args[2], Environ: os.Environ()})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return ExitUsage
	}
	n := &fakeDemoNode{c: c, alone: mode == "alone"}
	if err := n.listen(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return ExitFailed
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	for <-signals; mode == "stubborn"; <-signals {
		fmt.Fprintln(os.Stderr, "ignoring the signal")
	}
	return ExitDone
}

type fakeDemoNode struct {
	granaryv1.UnimplementedClusterServiceServer
	c     *config.Effective
	alone bool
}

func (n *fakeDemoNode) listen() error {
	udp, err := net.ListenPacket("udp", n.c.Listen.Gossip)
	if err != nil {
		return err
	}
	for _, address := range []string{n.c.Listen.Peer, n.c.Listen.Gossip} {
		l, err := net.Listen("tcp", address)
		if err != nil {
			return errors.Join(err, udp.Close())
		}
		go func() {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				_ = conn.Close()
			}
		}()
	}
	l, err := net.Listen("tcp", n.c.Listen.API)
	if err != nil {
		return err
	}
	server := grpc.NewServer()
	granaryv1.RegisterClusterServiceServer(server, n)
	go func() { _ = server.Serve(l) }()
	return nil
}

func (n *fakeDemoNode) Status(context.Context, *granaryv1.StatusRequest) (*granaryv1.StatusResponse, error) {
	nodes, up := max(1, len(n.c.Join)), 1
	if len(n.c.Join) > 0 {
		up = 0
	}
	for _, seed := range n.c.Join {
		if conn, err := net.DialTimeout("tcp", seed, 200*time.Millisecond); err == nil {
			up++
			_ = conn.Close()
		}
	}
	if n.alone {
		fmt.Fprintln(os.Stderr, "healthy alone")
		nodes, up = 1, 1
	}
	s := &granaryv1.StatusResponse{NodeId: fakeID(n.c.NodeName), Nodes: uint32(nodes), NodesUp: uint32(up), Health: granaryv1.ClusterHealth_CLUSTER_HEALTH_HEALTHY, Sentence: "healthy: as it is"}
	if nodes != up {
		s.Health, s.Sentence = granaryv1.ClusterHealth_CLUSTER_HEALTH_DEGRADED, fmt.Sprintf("degraded: %d of %d nodes are up", up, nodes)
	}
	return s, nil
}

// fakeID of a node: not what its name would make one think.
func fakeID(name string) uint64 { return uint64('z' - name[len(name)-1]) }

func (n *fakeDemoNode) ListNodes(context.Context, *granaryv1.ListNodesRequest) (*granaryv1.ListNodesResponse, error) {
	out := &granaryv1.ListNodesResponse{}
	for _, name := range []string{"demo-a", "demo-b", "demo-c"} {
		out.Nodes = append(out.Nodes, &granaryv1.Node{Id: fakeID(name), Name: name})
	}
	return out, nil
}

// runningDemo is `granary demo` with fake nodes, in a goroutine.
type runningDemo struct {
	signals  chan os.Signal
	out, err lockedBuffer
	code     chan int
}

func startDemo(t *testing.T, mode string, args ...string) *runningDemo {
	t.Setenv("TMPDIR", t.TempDir())
	r := &runningDemo{signals: make(chan os.Signal, 2), code: make(chan int, 2)}
	e := Environment{
		Args: append([]string{"demo"}, args...), In: strings.NewReader(""), Out: &r.out, Err: &r.err, Signals: r.signals, Executable: os.Args[0],
		Getenv: func(string) string { return "" }, Exit: func(code int) { r.code <- code },
		// what the user has set must not reach the nodes
		Environ: append(os.Environ(), asFakeNode+"="+mode, "GRANARY_SHARDS=nonsense", "GRANARY_DATA_DIR=/elsewhere"),
	}
	go func() { r.code <- Run(context.Background(), e) }()
	return r
}

// demoReport is the first line of a demo under -o json.
type demoReport struct {
	Dir   string
	Nodes []fleet.State
}

// ready is what the demo said when all was healthy.
func (r *runningDemo) ready(t *testing.T) (d demoReport) {
	t.Helper()
	r.out.await(t, "}\n")
	line, _, _ := bytes.Cut([]byte(r.out.String()), []byte("\n"))
	if err := json.Unmarshal(line, &d); err != nil {
		t.Fatalf("%v in %s", err, line)
	}
	return d
}

// logged counts the occurrences of a text in a log, which may not exist yet.
func logged(log, text string) int {
	b, _ := os.ReadFile(log)
	return bytes.Count(b, []byte(text))
}

func alive(pid int) bool { return syscall.Kill(pid, 0) == nil }

// TestDemoOfSeveral: three processes with files that a node takes, told to find each other; one is killed, the others see
// it and nobody starts it again; in the end all are gone, and so are the folders.
func TestDemoOfSeveral(t *testing.T) {
	r := startDemo(t, "well", "--nodes", "3", "--rate", "0", "-o", "json")
	d := r.ready(t)
	if len(d.Nodes) != 3 {
		t.Fatalf("%+v", d)
	}
	var ports []string
	for i, n := range d.Nodes {
		c, err := config.Load(config.Sources{File: n.Config})
		if err != nil {
			t.Fatal(err)
		}
		if len(c.Join) != 3 || c.BootstrapExpect != 3 || c.Shards != 16 || c.DataDir != n.DataDir || c.GossipKeyFile == "" || c.Insecure || c.Supervise || n.Name != "demo-"+string(rune('a'+i)) || c.Listen.API != n.Listen {
			t.Errorf("%s: %+v", n.Name, c.Config)
		}
		ports = append(ports, c.Listen.API, c.Listen.Peer, c.Listen.Gossip)
		if !alive(n.PID) {
			t.Errorf("%s is not there", n.Name)
		}
	}
	if slices.Sort(ports); len(slices.Compact(ports)) != 9 {
		t.Errorf("the ports are %v", ports)
	}
	victim := d.Nodes[1]
	if err := syscall.Kill(victim.PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	r.err.await(t, fmt.Sprintf("demo-b (PID %d) exited: signal: killed; restart it with: "+
		"granary node restart demo-b\n", victim.PID))
	var out, errs bytes.Buffer
	code := Run(context.Background(), Environment{Args: []string{"status", "--target", d.Nodes[0].Listen}, Out: &out, Err: &errs, In: strings.NewReader(""), Getenv: func(string) string { return "" }})
	if code != ExitFailed || !strings.HasPrefix(out.String(), "degraded: 2 of 3 nodes are up\n") {
		t.Errorf("status says, with exit %d:\n%s%s", code, out.String(), errs.String())
	}
	r.signals <- syscall.SIGINT
	if code := wait(t, r.code); code != ExitDone {
		t.Errorf("exit %d: %s", code, r.err.String())
	}
	for _, n := range d.Nodes {
		if alive(n.PID) {
			t.Errorf("%s is still there", n.Name)
		}
	}
	if _, err := os.Stat(d.Dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the folder is still there: %v", err)
	}
}

// TestDemoSaysWhatToTry: what people are told names the ports and processes that are there.
func TestDemoSaysWhatToTry(t *testing.T) {
	r := startDemo(t, "well", "--nodes", "2", "--rate", "0", "--keep")
	r.out.await(t, "Press Ctrl-C to stop.\n")
	dirs, err := filepath.Glob(filepath.Join(os.Getenv("TMPDIR"), "granary-demo-*"))
	if err != nil || len(dirs) != 1 {
		t.Fatalf("%v %v", dirs, err)
	}
	c, err := config.Load(config.Sources{File: filepath.Join(dirs[0], "demo-a.yaml")})
	if err != nil {
		t.Fatal(err)
	}
	said := r.out.String()
	for _, want := range []string{"demo-a is listening on " + c.Listen.API + ", PID ", "granary status --target " +
		c.Listen.API, "granary node kill demo-b ", "granary node restart demo-b ", "(kept)",
		"console at http://" + c.Listen.API + "/ui/"} {
		if !strings.Contains(said, want) {
			t.Errorf("it does not say %q:\n%s", want, said)
		}
	}
	r.signals <- syscall.SIGTERM
	if code := wait(t, r.code); code != ExitDone || !strings.Contains(r.err.String(), "kept: "+dirs[0]) {
		t.Errorf("exit %d: %s", code, r.err.String())
	}
	if _, err := os.Stat(filepath.Join(dirs[0], "demo-b.log")); err != nil {
		t.Error(err)
	}
}

// TestDemoThatCannotStart: who dies at the start is told with its last words, and nothing is left.
func TestDemoThatCannotStart(t *testing.T) {
	r := startDemo(t, "dying", "--nodes", "3")
	if code := wait(t, r.code); code != ExitFailed {
		t.Errorf("exit %d", code)
	}
	for _, want := range []string{"  the fake node dies, as told\n",
		"exited before the cluster was healthy: exit status 7\n"} {
		if !strings.Contains(r.err.String(), want) {
			t.Errorf("it does not say %q: %s", want, r.err.String())
		}
	}
	if left, _ := filepath.Glob(filepath.Join(os.Getenv("TMPDIR"), "*")); len(left) != 0 {
		t.Errorf("left: %v", left)
	}
}

func TestDemoRefusesATakenPort(t *testing.T) {
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	r := startDemo(t, "well", "--nodes", "3", "--listen", l.Addr().String())
	if code := wait(t, r.code); code != ExitFailed || !strings.Contains(r.err.String(), "omit --listen") {
		t.Errorf("exit %d: %s", code, r.err.String())
	}
}

// TestDemoWaitsForAllNodes: nodes that are each healthy alone are no cluster, and the wait can be broken off.
func TestDemoWaitsForAllNodes(t *testing.T) {
	r := startDemo(t, "alone", "--nodes", "3", "--rate", "0")
	testkit.Eventually(t, "the demo asks each node again", func() bool {
		logs, _ := filepath.Glob(filepath.Join(os.Getenv("TMPDIR"), "granary-demo-*", "demo-?.log"))
		askedOnce := func(log string) bool { return logged(log, "healthy alone") < 2 }
		return r.out.String() != "" || len(logs) == 3 && !slices.ContainsFunc(logs, askedOnce)
	})
	if said := r.out.String(); said != "" {
		t.Errorf("it takes three clusters of one for one of three:\n%s", said)
	}
	r.signals <- syscall.SIGINT
	if code := wait(t, r.code); code != ExitFailed {
		t.Errorf("exit %d: %s", code, r.err.String())
	}
}

// TestDemoEndsAtOnceAtTheSecondSignal: nodes that do not stop are killed.
func TestDemoEndsAtOnceAtTheSecondSignal(t *testing.T) {
	r := startDemo(t, "stubborn", "--nodes", "2", "--rate", "0", "-o", "json")
	d := r.ready(t)
	r.signals <- syscall.SIGINT
	testkit.Eventually(t, "the node gets the signal", func() bool { return logged(d.Nodes[0].Log, "ignoring") > 0 })
	if !alive(d.Nodes[0].PID) {
		t.Error("a node that is asked once ended, though it was told not to")
	}
	r.signals <- syscall.SIGINT
	wait(t, r.code)
	wait(t, r.code)
	for _, n := range d.Nodes {
		if alive(n.PID) {
			t.Errorf("%s is still there", n.Name)
		}
	}
	if _, err := os.Stat(d.Dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the folder is still there: %v", err)
	}
}
