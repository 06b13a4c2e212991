package node

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/cluster/network/transport"
	"github.com/granary-dev/granary/cluster/placement/leadership"
	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/persistence"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testclient"
)

// TestMovingLeads: what a planned or an unplanned change of leaders must not do, on one cluster.
func TestMovingLeads(t *testing.T) {
	t.Parallel()
	c := newThree(t, 3, 4)
	c.start(0, 1, 2)
	c.settled(3)
	t.Run("a hand-over holds nothing up", func(t *testing.T) { handOverHoldsNothingUp(t, c) })
	t.Run("who is ready", func(t *testing.T) { whoIsReady(t, c) })
	t.Run("followers know what was taken in", func(t *testing.T) { followersKnowWhatWasTakenIn(t, c) })
	t.Run("an image that must wait costs nothing", func(t *testing.T) { waitingImageCostsNothing(t, c) })
	t.Run("shards go together", func(t *testing.T) { shardsGoTogether(t, c) })
	t.Run("who is held up does not lead", func(t *testing.T) { heldUpDoesNotLead(t, c) })
	t.Run("sends that cannot leave come soon", func(t *testing.T) { sendsThatCannotLeaveComeSoon(t, c) })
	t.Run("sends follow the leader", func(t *testing.T) { sendsFollowTheLeader(t, c) })
	t.Run("what is not committed is not read", func(t *testing.T) { uncommittedIsNotRead(t, c) })
	t.Run("who does not answer is not ready", func(t *testing.T) { silentIsNotReady(t, c) })
}

// keyOn is a key whose grain lives on a shard.
func keyOn(n *Node, kind string, shard uint64) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint("k", i); n.Table().Shard("", kind, key) == shard {
			return key
		}
	}
}

// sendsThatCannotLeaveComeSoon: while two nodes have no link, as when both are new, what a grain of one sends to a grain of the other is not
// taken for lost, which would cost ten seconds.
func sendsThatCannotLeaveComeSoon(t *testing.T, c *three) {
	_, a := c.follower(1)
	b, shard := a, uint64(1)
	for b == a {
		shard++
		_, b = c.follower(shard)
	}
	n := c.procs[a].node
	conn, err := testclient.Dial(c.procs[a].Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	asker, replier := keyOn(n, "probe", 1), keyOn(n, "probe", shard)
	for i := range 20 { // the link may be there again before the asker has said what it sends
		n.cluster.net.Links.Forget(c.procs[b].node.engine.Node)
		begun := time.Now()
		question := &probev1.Question{Value: uint64(i + 1), To: replier}
		if _, err := client.Ask(t.Context(), conn, "probe/"+asker, question, &probev1.Reply{}); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(begun); took > 5*time.Second {
			t.Fatalf("a question to a grain of a node without a link took %v", took)
		}
	}
}

// sendsFollowTheLeader: what comes to a replica that does not lead, as its source has not heard of the new leader yet, arrives all the same.
func sendsFollowTheLeader(t *testing.T, c *three) {
	const shard = 1
	follower, leader := c.follower(shard)
	n := c.procs[follower].node
	key := keyOn(n, "probe", shard)
	conn, err := testclient.Dial(c.procs[leader].Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	before := c.seq(t.Context(), conn, leader, key)
	payload, err := proto.Marshal(&probev1.Append{Value: 1})
	if err != nil {
		t.Fatal(err)
	}
	n.engine.Get(shard).ReceiveSends(&actors.Inbound{From: 2, To: shard, Lineage: 1 << 40, Sends: []actors.Sent{{Mark: persistence.Mark{Index: 1}, Kind: "probe", Key: []byte(key),
		Event: "granary.probe.v1.Append", Payload: payload, SenderKind: "probe", SenderKey: []byte("source")}}})
	testkit.Eventually(t, "the send to a follower arrives", func() bool {
		return c.seq(t.Context(), conn, leader, key) != before
	})
}

// silentIsNotReady: nodes that are gone, and whose address is still known, are not taken to be ready to lead.
func silentIsNotReady(t *testing.T, c *three) {
	away := c.away()
	if len(away) != 2 {
		t.Fatalf("%d nodes are away, want 2", len(away))
	}
	n := c.procs[3-away[0]-away[1]].node
	for id := uint64(1); id <= 3; id++ {
		if id != n.engine.Node && n.prepare(t.Context(), 1, replication.ReplicaID(id, 0)) {
			t.Errorf("node %d, which was killed, is said to be ready", id)
		}
	}
}

// whoIsReady: a replica that has what the leader has gets ready to lead, one that lacks much is not, and who cannot be asked is taken to be.
func whoIsReady(t *testing.T, c *three) {
	c.count(0, 0, 10*50)
	var err error
	for i := range 5 { // the leader may change meanwhile, or have too much to do to share states: another grain then
		if err = getsStates(t, c, fmt.Sprint("p", i+1)); err == nil {
			break
		}
		t.Log(err)
	}
	if err != nil {
		t.Error(err)
	}
	const shard = 1
	follower, leader := c.follower(shard)
	other := c.procs[follower].node
	if !c.procs[leader].node.prepare(t.Context(), shard, replication.ReplicaID(9, 0)) {
		t.Error("a node that nobody knows is said not to be ready")
	}
	// What the follower itself has: it learns a moment later than the leader that entries are committed.
	applied := other.engine.Get(shard).Status()
	for _, test := range []struct {
		lacks uint64
		want  bool
	}{{0, true}, {leadership.MaxLag, true}, {10 * leadership.MaxLag, false}} {
		a, err := other.cluster.control.Ready(t.Context(), transport.Hello{}, &peerv1.ReadyRequest{Shard: shard, Applied: applied.Applied + test.lacks})
		if err != nil || a.GetReady() != test.want {
			t.Errorf("a replica that lacks %d entries is ready: %t, %v", test.lacks, a.GetReady(), err)
		}
	}
}

// getsStates lets a follower get ready to lead a grain's shard, and says what is wrong if it does not have the grains in memory then that the
// leader has.
func getsStates(t *testing.T, c *three, key string) error {
	shard := c.procs[0].node.Table().Shard("", "probe", key)
	follower, leader := c.follower(shard)
	inMemory := func(i int) (count int) {
		if !c.procs[i].node.engine.Get(shard).Inspect(t.Context(), func(s *actors.Shard) { count, _ = s.Activations() }) {
			return -1 // it has no machine
		}
		return count
	}
	if n := inMemory(follower); n != 0 {
		return fmt.Errorf("the follower has %d grains of shard %d in memory already", n, shard)
	}
	if !c.procs[leader].node.prepare(t.Context(), shard, replication.ReplicaID(c.procs[follower].node.engine.Node, 0)) {
		return errors.New("a follower with nothing to do does not get ready")
	}
	if n, want := inMemory(follower), inMemory(leader); n != want || n == 0 {
		return fmt.Errorf("the follower has %d grains of shard %d in memory, the leader %d", n, shard, want)
	}
	return nil
}

// shardsGoTogether: a node that hands over several shards leads all of them until the last one's next leader is ready, as a batch of
// events waits for the slowest of its shards. An election or a plan may come between: one round of several has to go well.
func shardsGoTogether(t *testing.T, c *three) {
	var err error
	for range 5 {
		if err = goTogether(t, c); err == nil {
			return
		}
		t.Log(err)
	}
	t.Error(err)
}

// goTogether lets a node that leads several shards hand them over, and says what went otherwise than together.
func goTogether(t *testing.T, c *three) (wrong error) {
	leads := map[int][]leadership.Move{}
	for shard := uint64(1); shard <= uint64(c.shards); shard++ {
		follower, leader := c.follower(shard)
		leads[leader] = append(leads[leader], leadership.Move{Shard: shard, To: c.replica(follower, shard)})
	}
	for i, all := range leads {
		if len(all) < 2 {
			continue
		}
		n := c.procs[i].node
		n.cluster.control.TransferAll(t.Context(), all, hang, func(p leadership.Move, ready bool) bool {
			if !ready {
				wrong = fmt.Errorf("nobody gets ready for shard %d", p.Shard)
			}
			for _, p := range all {
				if leader, _ := n.dir.Leader(p.Shard); leader != n.engine.Node || !n.engine.Get(p.Shard).Accepting() {
					wrong = fmt.Errorf("shard %d goes before the others", p.Shard)
				}
			}
			return true
		})
		for _, p := range all {
			if leader, _ := n.dir.Leader(p.Shard); leader == n.engine.Node && wrong == nil {
				wrong = fmt.Errorf("shard %d is not handed over", p.Shard)
			}
		}
		return wrong
	}
	return errors.New("four shards on three nodes, and nobody leads two of them")
}

// heldUpDoesNotLead checks that a target is not ready while its replica or its Raft loop is stuck.
func heldUpDoesNotLead(t *testing.T, c *three) {
	for part, block := range map[string]func(*Node) func(){
		"replica": func(n *Node) func() { return n.stall(1) }, "Raft loop": (*Node).blockRaft,
	} {
		follower, leader := c.follower(1)
		release := block(c.procs[follower].node)
		move := leadership.Move{Shard: 1, To: c.replica(follower, 1)}
		if c.procs[leader].node.cluster.control.Prepare(t.Context(), move, 300*time.Millisecond) {
			t.Errorf("ready although its %s is stuck", part)
		}
		release()
	}
}

// handOverHoldsNothingUp: a hand-over that fails leaves a shard that takes events at once, and what other shards sent
// meanwhile arrives behind it.
func handOverHoldsNothingUp(t *testing.T, c *three) {
	shard := c.procs[0].node.Table().Shard("", "probe", "target")
	_, leader := c.follower(shard)
	n := c.procs[leader].node
	r := n.engine.Get(shard)

	takes := func() {
		t.Helper()
		testkit.Eventually(t, "the shard accepts events after a failed transfer", r.Accepting)
	}
	if n.transfer(t.Context(), shard, replication.ReplicaID(9, 0)) {
		t.Fatal("the shard was handed to a replica that is not there")
	}
	takes()

	handed := make(chan bool)
	go func() { handed <- n.transfer(t.Context(), shard, replication.ReplicaID(9, 0)) }()
	testkit.Eventually(t, "the shard pauses", func() bool { return r.Status().Paused })
	conn, err := testclient.Dial(c.procs[0].Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for i := range 8 { // of several shards
		payload, err := proto.Marshal(&probev1.Append{Value: uint64(i + 1), To: "target"})
		if err != nil {
			t.Fatal(err)
		}
		key := fmt.Sprint("source", i)
		if n.Table().Shard("", "probe", key) == shard {
			continue
		}
		a, err := granaryv1.NewEventServiceClient(conn).Publish(t.Context(), &granaryv1.PublishRequest{Events: []*granaryv1.Event{{
			Grain: "probe/" + key, Type: "granary.probe.v1.Append", Payload: &granaryv1.Event_Protobuf{Protobuf: payload}}}})
		if err != nil || a.GetResults()[0].GetStatus().GetCode() != 0 {
			t.Fatal(err, a)
		}
	}
	if <-handed {
		t.Fatal("the shard was handed to a replica that is not there")
	}
	takes()
	testkit.Eventually(t, "the send during the transfer arrives", func() bool {
		return c.seq(t.Context(), conn, 0, "target") > 0
	})
}

// uncommittedIsNotRead: a leader that has lost the others shows nothing of what it could not commit, to whoever heard elsewhere that
// so much is committed.
func uncommittedIsNotRead(t *testing.T, c *three) {
	kind, _ := catalog.Builtin().Kind("probe")
	var e actors.Event
	for _, typ := range kind.Events() {
		if typ.Name == "granary.probe.v1.Append" {
			m := &probev1.Append{Value: 99}
			payload, err := typ.Append(nil, m)
			if err != nil {
				t.Fatal(err)
			}
			e = actors.Event{Kind: kind, Key: "target", Type: typ, Message: m, Payload: payload}
		}
	}
	// A leader that hears of nobody gives up after a second. Where the machine is so busy that it had before it took the event, the
	// question was not put.
	for range 5 {
		if alone(t, c, e) {
			return
		}
		c.start(c.away()...)
		c.settled(3)
	}
	t.Error("the entry never came to the log")
}

// away are the nodes that do not run.
func (c *three) away() (nodes []int) {
	for i, p := range c.procs {
		if p == nil {
			nodes = append(nodes, i)
		}
	}
	return nodes
}

// alone kills all nodes but the leader of an event's shard, hands that the event, and reads what is committed until it has given
// up. It reports whether the event came to its log.
func alone(t *testing.T, c *three, e actors.Event) (stored bool) {
	shard := c.procs[0].node.Table().Shard("", e.Kind.Name, e.Key)
	var leader int
	var n *Node
	tail := &actors.Tail{}
	testkit.Eventually(t, "an entry is committed", func() bool { // the shard may be on its way to another leader
		_, leader = c.follower(shard)
		n = c.procs[leader].node
		done := make(chan struct{})
		if err := n.Read(shard, &actors.Read{Tail: tail, Done: func(*actors.Read) { close(done) }}); err == nil {
			<-done
		}
		return tail.Place.Index > 0
	})
	var killed sync.WaitGroup
	for i := range c.procs {
		if i != leader {
			killed.Go(func() { c.kill(i) })
		}
	}
	killed.Wait()
	if err := n.Publish(t.Context(), shard, &actors.Batch{Events: []actors.Event{e}, Done: func(*actors.Batch) {}}, true); err != nil {
		t.Fatal(err)
	}
	for begun := time.Now(); time.Since(begun) < 700*time.Millisecond; time.Sleep(5 * time.Millisecond) {
		entries, _, err := n.store.Committed(shard, tail.Place, tail.Place.Index+1, 1<<20)
		stored = stored || err == nil && len(entries) == 1
		if entries, _, err := n.Entries(t.Context(), shard, tail.Place, tail.Place.Index+1, 1<<20); err == nil {
			t.Fatalf("%d entries are read that are not committed", len(entries))
		}
	}
	return stored
}

// waitingImageCostsNothing: while as many images are sent as may be, a shard that is asked for another one writes no checkpoint
// for it, however often it is asked.
func waitingImageCostsNothing(t *testing.T, c *three) {
	follower, leader := c.follower(1)
	n := c.procs[leader].node
	release := make(chan struct{})
	var sent sync.WaitGroup
	for n.cluster.net.Links.ImageRoom() {
		begun := make(chan struct{})
		sent.Go(func() {
			_ = n.cluster.net.Links.SendImage(t.Context(), c.procs[follower].node.engine.Node, transport.ImageHeader{Shard: 1}, func(io.Writer) error {
				close(begun)
				<-release
				return errors.New("given up")
			}, nil)
		})
		<-begun
	}
	before := n.Stats().Checkpoints
	for range 50 {
		n.engine.Get(1).Post(replication.ImageWanted{Replica: c.replica(follower, 1)})
	}
	testkit.Eventually(t, "the shard is idle", func() bool { return n.engine.Get(1).Quiet(t.Context()) })
	n.engine.Get(1).Quiet(t.Context()) // the round that took them has told its numbers
	if now := n.Stats().Checkpoints; now > before+10 {
		t.Errorf("%d checkpoints were written for images that were not sent", now-before)
	}
	close(release)
	sent.Wait()
}
