package node

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/network/membership"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

// refused starts a node that must not run, and returns the line that it ends with.
func refused(t *testing.T, o ProcessOptions) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), hang)
	defer cancel()
	p, err := Serve(ctx, o)
	if err == nil {
		select {
		case err = <-p.Done():
		case <-ctx.Done():
		}
		_ = p.Shutdown(ctx)
	}
	if err == nil || ctx.Err() != nil {
		t.Fatalf("it was not refused: %v", err)
	}
	if strings.Contains(err.Error(), "\n") {
		t.Errorf("more than one line: %q", err)
	}
	return err.Error()
}

func says(t *testing.T, line string, want ...string) {
	t.Helper()
	for _, w := range want {
		if !strings.Contains(line, w) {
			t.Errorf("%q\nwant %q", line, w)
		}
	}
}

// TestRefusedFolders: a folder of another cluster's name, one that was copied from a running node, one that was set back
// to an older state, and one of another cluster of the same name: each ends with a line, and the cluster goes on.
func TestRefusedFolders(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 2, 2)
		c.start(0, 1)
		c.settled(1)
		v := 0 // who is to be copied: the one that only learns
		if c.procs[0].node.engine.Node == 1 {
			v = 1
		}
		other := newThree(t, 1, 2)
		alone := other.options(0)
		alone.Cluster.Seeds, alone.Cluster.Expect = nil, 1
		p, err := Serve(t.Context(), alone)
		if err != nil {
			t.Fatal(err)
		}
		other.procs[0] = p
		other.kill(0)

		o := other.options(0)
		o.Cluster.Seeds = c.gossip
		says(t, refused(t, o), "to a different cluster with that name", "use an empty directory")
		o.Cluster.Name = "payments"
		says(t, refused(t, o), `belongs to cluster "test"`, `specifies "payments"`, "use another directory")

		copied := t.TempDir()
		if err := os.CopyFS(copied, os.DirFS(c.dirs[v])); err != nil {
			t.Fatal(err)
		}
		// The node goes on writing. Logs that are older than the record of their synced lengths would be refused as corrupt.
		logs, _ := filepath.Glob(filepath.Join(copied, "*.log"))
		if len(logs) == 0 {
			t.Fatal("the copy has no log")
		}
		for _, log := range logs {
			data, err := os.ReadFile(c.dirs[v] + strings.TrimPrefix(log, copied))
			c.must(err)
			c.must(os.WriteFile(log, data, 0o600))
		}
		o = c.options(v)
		o.DataDir, o.Cluster.ListenGossip = copied, c.anyPort(v)
		for range 3 { // from the second start on it was started more often than the one it was copied from
			says(t, refused(t, o), "is a copy", "is running at", "start with an empty directory")
		}
		if m := c.procs[v].node; m.dir.Placement().Node(m.engine.Node).Nonce != m.cluster.net.Nonce {
			t.Error("the copy has taken the place of the node")
		}
		id, store := c.procs[v].node.engine.Node, c.procs[v].node.cluster.net.StoreID.String()
		c.await("the copies hide the node from nobody", func(n *Node) bool {
			return slices.ContainsFunc(n.cluster.net.Members.Members(), func(m membership.Member) bool {
				return m.Node == id && m.Store == store && m.Epoch == 1 && m.Status.Up()
			})
		})

		old := t.TempDir()
		c.kill(v)
		if err := os.CopyFS(old, os.DirFS(c.dirs[v])); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			c.start(v)
			c.settled(1)
			c.await("the start is registered", func(n *Node) bool {
				m := n.dir.Placement().Node(c.procs[v].node.engine.Node)
				return m.Nonce == c.procs[v].node.cluster.net.Nonce
			})
			c.kill(v)
		}
		o = c.options(v)
		o.DataDir = old
		says(t, refused(t, o), "the cluster rejected this node", "rolled back")
		c.start(v)
		c.settled(1)
		c.count(1-v, 0, 50)
		if got := c.total(v); got != 50 {
			t.Errorf("%d events are known, 50 were acknowledged", got)
		}
	})
}

// TestJoinsNeverForm: a node that only joins waits for a cluster, however long, and says so.
func TestJoinsNeverForm(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 1, 2)
		o := c.options(0)
		o.Cluster.Expect = 0
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if _, err := Serve(ctx, o); err == nil {
			t.Fatal("it formed a cluster alone")
		} else {
			says(t, err.Error(), "waiting to join")
		}
	})
}

// founded is a cluster of one, and room for others that join it.
func founded(t *testing.T, nodes int) *three { return foundedWith(t, nodes, 2) }

func foundedWith(t *testing.T, nodes, shards int) *three {
	t.Helper()
	c := newThree(t, nodes, shards)
	c.change = func(i int, o *ProcessOptions) {
		o.Cluster.Seeds, o.Cluster.Expect, o.Version = c.gossip[:1], 0, "v0.5.2"
		if i == 0 {
			o.Cluster.Seeds, o.Cluster.Expect = nil, 1
		}
	}
	c.start(0)
	return c
}

// TestRefusedBinaries: a node of another processor, one that is more than a minor version away in either direction, and one
// with a name that another node has: each ends with a line that says what to do, when it would join and when it comes back.
// One minor version more joins, and the cluster goes on.
func TestRefusedBinaries(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := founded(t, 2)
		other := "arm64"
		if runtime.GOARCH == other {
			other = "amd64"
		}
		var tests = []struct {
			change func(o *ProcessOptions)
			says   []string
		}{
			{func(o *ProcessOptions) { o.Cluster.goarch = other },
				[]string{"runs on " + other, "node 1 runs on " + runtime.GOARCH, "run the same build on each"}},
			{func(o *ProcessOptions) { o.Version = "v0.7.0" },
				[]string{"runs Granary v0.7.0", "node 1 runs v0.5.2", "stop all nodes"}},
			{func(o *ProcessOptions) { o.Version = "v0.3.9" },
				[]string{"runs Granary v0.3.9", "node 1 runs v0.5.2", "stop all nodes"}},
			{func(o *ProcessOptions) { o.Cluster.NodeName, o.Cluster.namePatience = "n1", 500*time.Millisecond },
				[]string{`the name "n1" belongs to node 1, a current member`, "choose another name, or stop that node"}},
		}
		for _, test := range tests {
			o := c.options(1)
			o.DataDir, o.Cluster.ListenGossip = t.TempDir(), c.anyPort(1)
			test.change(&o)
			says(t, refused(t, o), append(test.says, "the cluster rejected this node: ")...)
			_ = os.RemoveAll(o.DataDir)
		}
		if got := len(members(c.procs[0].node)); got != 1 {
			t.Fatalf("%d members, all but one were refused", got)
		}
		first := c.change
		c.change = func(i int, o *ProcessOptions) {
			if first(i, o); i == 1 {
				o.Version = "v0.6.0"
			}
		}
		c.start(1)
		c.settled(1)
		c.kill(1)
		for _, test := range tests {
			o := c.options(1)
			test.change(&o)
			says(t, refused(t, o), append(test.says, "the cluster rejected this node: ")...)
		}
		c.start(1)
		c.settled(1)
		c.count(1, 0, 50)
		if got := c.total(0); got != 50 {
			t.Errorf("%d events are known, 50 were acknowledged", got)
		}
		if got := members(c.procs[0].node); len(got) != 2 || got[1].Version != "v0.6.0" {
			t.Errorf("members %+v", got)
		}
		c.told(0, "the nodes run different releases")
	})
}

// members are those of the cluster as a node's table has them.
func members(n *Node) (list []placement.Node) {
	for m := range n.dir.Placement().Members() {
		list = append(list, *m)
	}
	return list
}

// lines collects what is logged.
type lines struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// TestOtherNameHearsNothing: an empty folder with the seeds of a cluster of another name does not enter it. Nobody can tell
// it why, since gossip is labelled with the name; it says once what may be wrong.
func TestOtherNameHearsNothing(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := founded(t, 2)
		log := &lines{}
		o := c.options(1)
		o.Cluster.Name, o.Logger = "payments", slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		ctx, cancel := context.WithTimeout(t.Context(), hang)
		defer cancel()
		go func() { // a second after it has said why it waits
			for ctx.Err() == nil && !strings.Contains(log.String(), "not in a cluster yet") {
				time.Sleep(10 * time.Millisecond)
			}
			time.Sleep(time.Second)
			cancel()
		}()
		p, err := Serve(ctx, o)
		if err == nil {
			c.procs[1] = p
			t.Fatal("it entered a cluster of another name")
		}
		says(t, err.Error(), "cannot join or bootstrap a cluster", "waiting to join")
		if text := log.String(); strings.Count(text, "cluster names match") != 1 ||
			strings.Count(text, "not in a cluster yet") != 1 {
			t.Errorf("it has to say once that it waits, and what may be wrong:\n%s", text)
		}
		if got := len(members(c.procs[0].node)); got != 1 {
			t.Errorf("%d members", got)
		}
	})
}
