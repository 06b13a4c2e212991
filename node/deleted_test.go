package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/node/backup"
	"github.com/granary-dev/granary/persistence/retention"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
)

// newDeleting starts a cluster of [retainedKind] with messaging. It erases only when it is compacted.
func newDeleting(t *testing.T, nodes int) *retaining {
	c := &retaining{archiving: newArchiving(t, nodes)}
	kind := retainedKind
	kind.SnapshotEvery = 1 // so a snapshot may separate a deleting turn from its tombstone
	kinds, err := grains.NewCatalog(append(queue.Kinds(), kind.MustDefine(), retention.Kind.MustDefine())...)
	c.must(err)
	base := c.change
	c.change = func(i int, o *ProcessOptions) {
		base(i, o)
		o.Catalog, o.Archive.RetryInterval = kinds, 100*time.Millisecond
		o.Archive.EraseDelay, o.Archive.RewriteInterval = time.Hour, 24*time.Hour
	}
	c.start([]int{0, 1, 2}[:nodes]...)
	c.dial()
	c.await("messaging is available", func(*Node) bool {
		_, err := pb.NewTopicServiceClient(c.Conn).ListTopics(t.Context(), &pb.ListTopicsRequest{})
		return err == nil
	})
	return c
}

func (c *retaining) createSubscription(s *pb.Subscription) {
	c.t.Helper()
	s.LeaseDuration = durationpb.New(time.Hour)
	c.Retry(codes.OK, func() error {
		_, err := pb.NewSubscriptionServiceClient(c.Conn).CreateSubscription(c.t.Context(),
			&pb.CreateSubscriptionRequest{Subscription: s, Start: &pb.Start{Beginning: true}})
		return err
	})
}

// peek returns the sorted texts that a subscription of notes delivers, and leaves them in its window.
func (c *retaining) peek(name string) (texts []string) {
	c.t.Helper()
	subscriptions := pb.NewSubscriptionServiceClient(c.Conn)
	release := func() error {
		_, err := subscriptions.Release(c.t.Context(), &pb.ReleaseRequest{Subscription: name, Consumer: "x"})
		return err
	}
	c.Retry(codes.OK, func() error {
		err := release()
		for texts = nil; err == nil; {
			var res *pb.PullResponse
			res, err = subscriptions.Pull(c.t.Context(), &pb.PullRequest{Subscription: name, Consumer: "x"})
			if err == nil && len(res.Messages) == 0 {
				return release()
			}
			for _, m := range res.GetMessages() {
				var e probev1.Passed
				c.must(proto.Unmarshal(m.Data, &e))
				texts = append(texts, e.Token)
			}
		}
		return err
	})
	slices.Sort(texts)
	return texts
}

// expectNotes checks every reader of the stream. Each text ends with a semicolon.
func (c *retaining) expectNotes(when string, want ...string) {
	c.t.Helper()
	c.createSubscription(&pb.Subscription{Name: when, Stream: "notes", Mode: pb.Mode_MODE_SHARED})
	tail, _ := c.messages("", codes.OK)
	tailed := strings.SplitAfter(tail, ";")
	want = slices.Sorted(slices.Values(want))
	for reader, got := range map[string][]string{
		"a new subscription": c.peek(when),
		"a redelivery":       c.peek("early"),
		"Subscribe":          tailed[:len(tailed)-1],
		"SQL":                c.SelectTexts("SELECT data ->> 'token' FROM notes"),
	} {
		if slices.Sort(got); !slices.Equal(got, want) {
			c.t.Errorf("%s: %s has %q, want %q", when, reader, got, want)
		}
	}
}

func TestDeletedGrainsMessagesAreHidden(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		dir := t.TempDir() // first, so that it outlives the node
		c := newDeleting(t, 1)
		c.createSubscription(&pb.Subscription{Name: "early", Stream: "notes", Mode: pb.Mode_MODE_SHARED})
		keys := []string{"kept", "command", "turn"}
		for _, key := range keys {
			c.write(key, key+"-sealed;")
		}
		c.awaitTruncated()
		for _, key := range keys {
			c.write(key, key+"-recent;")
		}
		c.Expect(fmt.Sprint(len(c.peek("early"))), "6")
		c.delete("command")
		c.write("turn", "delete farewell;")
		c.write("command", "reborn;")
		want := []string{"kept-sealed;", "kept-recent;", "reborn;", "delete farewell;"}
		c.expectNotes("committed", want...)
		c.Expect(fmt.Sprint(c.SelectTexts("SELECT data ->> 'token' FROM note_events ORDER BY 1")),
			"[kept-recent; kept-sealed; reborn;]")

		c.awaitTruncated()
		c.expectNotes("sealed", want...)
		backups := testclient.NewRepository(t)
		_, err := backups.Create(t.Context(), c.BackupSource(), false)
		c.must(err)
		c.kill(0)
		c.start(0)
		c.dial()
		c.expectNotes("restarted", want...)

		c.kill(0)
		_, err = backups.Restore(t.Context(), backup.RestoreOptions{Dir: dir})
		c.must(err)
		c.dirs[0] = dir
		c.start(0)
		c.dial()
		c.expectNotes("restored", want...)
		c.compact()
		c.expectNotes("erased", want[:3]...)
	})
}

// Both halves of a split store the earlier messages, but only the owner of a grain journals its deletion.
func TestDeletedGrainsMessagesAreHiddenAfterSplits(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newDeleting(t, 3)
		c.createSubscription(&pb.Subscription{Name: "early", Stream: "notes", Mode: pb.Mode_MODE_SHARED})
		const notes = 24
		for i := range notes {
			c.write(fmt.Sprint(i), fmt.Sprint(i, ";"))
		}
		c.Expect(fmt.Sprint(len(c.peek("early"))), fmt.Sprint(notes))
		c.delete("0")
		c.split(0, c.split(0, 1))
		c.await("all nodes know the splits", func(n *Node) bool { return n.Table().Len() == 3 })
		var want []string
		for i := 1; i < notes; i++ {
			if i%2 == 0 {
				c.delete(fmt.Sprint(i))
			} else {
				want = append(want, fmt.Sprint(i, ";"))
			}
		}
		c.expectNotes("split", want...)
	})
}
