package kafka

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

var errCrash = errors.New("crash")

// crashAtStart fails after it has stored one step of a source's start.
type crashAtStart struct {
	*fakeTopics
	step uint64
}

func (c crashAtStart) Advance(ctx context.Context, t *pb.Topic, req *pb.PublishRequest, to *brokerv1.Producer,
) (uint64, error) {
	last, err := c.fakeTopics.Advance(ctx, t, req, to)
	if strings.HasSuffix(req.Producer, "-start") && last == c.step {
		return 0, errCrash
	}
	return last, err
}

func (f *fixture) runUntil(step uint64) {
	f.Helper()
	err := must(New(f.config)).RunSource(f.Context(), f.source, crashAtStart{f.topics, step}, f.monitor)
	if !errors.Is(err, errCrash) {
		f.Fatal(err)
	}
}

func TestStartAtTheEndSkipsOnlyOnce(t *testing.T) {
	t.Parallel()
	for _, step := range []uint64{startResolved, startApplied} {
		for _, recreated := range []bool{false, true} {
			t.Run(fmt.Sprint(step, recreated), func(t *testing.T) {
				t.Parallel()
				l, later := newFakeLog(t), values("new", 4)
				l.change(func() { l.topicID = 1 })
				l.rewrite(0, "old0", "old1")
				f := newFixture(t, l.addresses)
				f.source.Start = "end"
				f.runUntil(step)
				l.rewrite(2, later...)
				if recreated {
					l.change(func() { l.topicID = 2 })
					l.rewrite(0, later...)
				}
				f.run()
				f.wantStored(later)
				f.wantProblem("")
			})
		}
	}
}

func TestStartDoesNotMoveAnExistingSource(t *testing.T) {
	t.Parallel()
	l := newFakeLog(t)
	l.rewrite(0, "a")
	f := newFixture(t, l.addresses)
	f.run()
	f.wantStored([]string{"a"})
	f.stop()
	l.rewrite(1, "b")
	f.source.Start = "end"
	f.run()
	f.wantStored([]string{"a", "b"})
}

func TestStartAtATime(t *testing.T) {
	t.Parallel()
	cluster := must(kfake.NewCluster(kfake.NumBrokers(2), kfake.SeedTopics(3, "in")))
	t.Cleanup(cluster.Close)
	connect := func() *kgo.Client { // a new client knows the current partitions
		client := must(kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...),
			kgo.RecordPartitioner(kgo.ManualPartitioner())))
		t.Cleanup(client.Close)
		return client
	}
	start := time.Now().Add(-time.Hour).Truncate(time.Second)
	produce := func(partition int32, value string, after time.Duration) {
		record := kgo.KeyStringRecord("k", value)
		record.Topic, record.Partition, record.Timestamp = "in", partition, start.Add(after)
		must(0, connect().ProduceSync(t.Context(), record).FirstErr())
	}
	produce(0, "old", -time.Second)
	produce(0, "first", 0)
	produce(1, "old", -time.Second)
	f := newFixture(t, cluster.ListenAddrs())

	f.source.Start = start.Add(48 * time.Hour).Format(time.RFC3339)
	err := must(New(f.config)).RunSource(t.Context(), f.source, f.topics, f.monitor)
	if err == nil || !strings.Contains(err.Error(), "in the future") {
		t.Errorf("got %v for a start in the future", err)
	}

	f.source.Start = start.Format(time.RFC3339)
	f.run()
	want := []string{"first"}
	f.wantStored(want)
	grow := &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "in", Count: 4}}}
	for i, value := range []string{"ended", "empty", "added"} {
		f.stop()
		if value == "added" {
			must(grow.RequestWith(t.Context(), connect()))
		}
		produce(int32(i+1), value, -time.Minute)
		f.run()
		want = append(want, value)
		f.wantStored(want)
	}
}

func TestInvalidStart(t *testing.T) {
	for _, start := range []string{"latest", "2h", "2026-03-01", "1969-12-31T23:59:59.999Z"} {
		err := Source{From: "in", To: "t", Start: start}.check(nil, nil)
		if err == nil || !strings.HasPrefix(err.Error(), "start: want") {
			t.Errorf("%s: got %v", start, err)
		}
	}
}
