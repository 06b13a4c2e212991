package kafka

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/internal/problem"
	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/messaging/broker"
	"github.com/granary-dev/granary/messaging/connector/push"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	"github.com/granary-dev/granary/test/testkit"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// fakeLog serves the only partition of the topic "in", with the faults that kfake lacks.
type fakeLog struct {
	mu         sync.Mutex
	topicID    byte
	epoch      int32 // -1 for a broker without leader epochs
	records    []fakeRecord
	start      int64
	open       *int64 // the offset of an open transaction
	leader     int32
	advertised int32
	addresses  []string
}

type fakeRecord struct {
	value string // "" if compacted
	epoch int32
}

func newFakeLog(t *testing.T) *fakeLog {
	cluster := must(kfake.NewCluster(kfake.NumBrokers(1)))
	t.Cleanup(cluster.Close)
	_, port, _ := net.SplitHostPort(cluster.ListenAddrs()[0])
	l := &fakeLog{epoch: -1, addresses: cluster.ListenAddrs(), advertised: int32(must(strconv.Atoi(port)))}
	cluster.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		if fetch, ok := req.(*kmsg.FetchRequest); ok && fetch.MaxWaitMillis > 0 {
			time.Sleep(20 * time.Millisecond) // SleepControl has a data race
		}
		res := l.serve(req)
		return res, nil, res != nil
	})
	return l
}

func (l *fakeLog) change(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

// rewrite keeps the first records and appends others, in one step.
func (l *fakeLog) rewrite(keep int, values ...string) {
	l.change(func() {
		if keep < len(l.records) && l.epoch >= 0 {
			l.epoch++
		}
		l.records = l.records[:keep]
		for _, v := range values {
			l.records = append(l.records, fakeRecord{v, l.epoch})
		}
	})
}

func (l *fakeLog) serve(request kmsg.Request) kmsg.Response {
	l.mu.Lock()
	defer l.mu.Unlock()
	end := int64(len(l.records))
	switch req := request.(type) {
	case *kmsg.MetadataRequest:
		res := req.ResponseKind().(*kmsg.MetadataResponse)
		res.Brokers = []kmsg.MetadataResponseBroker{{Host: "127.0.0.1", Port: l.advertised}}
		res.Topics = []kmsg.MetadataResponseTopic{{Topic: new("in"), TopicID: [16]byte{l.topicID},
			Partitions: []kmsg.MetadataResponseTopicPartition{{Leader: l.leader, LeaderEpoch: l.epoch}}}}
		return res
	case *kmsg.ListOffsetsRequest:
		res, p := req.ResponseKind().(*kmsg.ListOffsetsResponse), kmsg.NewListOffsetsResponseTopicPartition()
		if p.Offset = l.start; req.Topics[0].Partitions[0].Timestamp == latest {
			p.Offset = end
		}
		res.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "in", Partitions: []kmsg.ListOffsetsResponseTopicPartition{p}}}
		return res
	case *kmsg.OffsetForLeaderEpochRequest:
		res, epoch := req.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse), req.Topics[0].Partitions[0].LeaderEpoch
		if i := slices.IndexFunc(l.records, func(r fakeRecord) bool { return r.epoch > epoch }); i >= 0 {
			end = int64(i)
		}
		res.Topics = []kmsg.OffsetForLeaderEpochResponseTopic{{Topic: "in",
			Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{{LeaderEpoch: epoch, EndOffset: end}}}}
		return res
	case *kmsg.FetchRequest:
		res := req.ResponseKind().(*kmsg.FetchResponse)
		for _, topic := range req.Topics {
			p := l.read(topic.Partitions[0].FetchOffset)
			if req.Version > 12 && l.topicID != 0 && topic.TopicID[0] != l.topicID {
				p.ErrorCode, p.RecordBatches = kerr.UnknownTopicID.Code, nil
			}
			res.Topics = append(res.Topics, kmsg.FetchResponseTopic{Topic: "in", TopicID: topic.TopicID,
				Partitions: []kmsg.FetchResponseTopicPartition{p}})
		}
		return res
	}
	return nil
}

func (l *fakeLog) read(offset int64) kmsg.FetchResponseTopicPartition {
	p, end := kmsg.NewFetchResponseTopicPartition(), int64(len(l.records))
	p.HighWatermark, p.LastStableOffset, p.LogStartOffset = end, *cmp.Or(l.open, &end), l.start
	if offset < l.start || offset > end {
		p.ErrorCode = kerr.OffsetOutOfRange.Code
		return p
	}
	for ; offset < p.LastStableOffset; offset++ {
		if r := l.records[offset]; r.value != "" {
			record := kmsg.Record{Key: []byte("k"), Value: []byte(r.value)}
			record.Length = int32(len(record.AppendTo(nil)) - 1)
			batch := kmsg.RecordBatch{FirstOffset: offset, PartitionLeaderEpoch: r.epoch, Magic: 2, ProducerID: -1,
				FirstTimestamp: 1000, MaxTimestamp: 1000, NumRecords: 1, Records: record.AppendTo(nil)}
			raw := batch.AppendTo(nil)
			binary.BigEndian.PutUint32(raw[8:], uint32(len(raw)-12))
			binary.BigEndian.PutUint32(raw[17:], crc32.Checksum(raw[21:], crc32.MakeTable(crc32.Castagnoli)))
			p.RecordBatches = append(p.RecordBatches, raw...)
		}
	}
	return p
}

// fakeTopics keeps producers as their grains do.
type fakeTopics struct {
	Topics
	mu        sync.Mutex
	id        uint64
	crashing  bool // after every write that stores a message
	progress  func(int64) []broker.PartitionProgress
	producers map[string]*brokerv1.Producer
	messages  map[string][]*pb.TopicMessage
}

func (f *fakeTopics) change(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

func (f *fakeTopics) Topic(_ context.Context, name string) (topic *pb.Topic, _ error) {
	f.change(func() { topic = &pb.Topic{Name: name, Id: f.id, Retention: pb.Retention_RETENTION_LATEST_PER_KEY} })
	return topic, nil
}

func (f *fakeTopics) ReportSource(_ string, progress func(int64) []broker.PartitionProgress) func() {
	f.change(func() { f.progress = progress })
	return func() {}
}

func (f *fakeTopics) producer(topic *pb.Topic, name string) *brokerv1.Producer {
	name = fmt.Sprintf("%s/%d/%s", topic.Name, topic.Id, name)
	f.producers[name] = cmp.Or(f.producers[name], &brokerv1.Producer{})
	return f.producers[name]
}

func (f *fakeTopics) Position(_ context.Context, topic *pb.Topic, name string) (p *brokerv1.Producer, _ error) {
	f.change(func() { p = proto.CloneOf(f.producer(topic, name)) })
	return p, nil
}

func (f *fakeTopics) PublishTo(_ context.Context, t *pb.Topic, req *pb.PublishRequest) (*pb.PublishResponse, error) {
	last, err := f.write(t, req, nil)
	return &pb.PublishResponse{LastSequence: last}, err
}

func (f *fakeTopics) Advance(
	_ context.Context, t *pb.Topic, req *pb.PublishRequest, to *brokerv1.Producer,
) (uint64, error) {
	return f.write(t, req, to)
}

func (f *fakeTopics) write(t *pb.Topic, req *pb.PublishRequest, to *brokerv1.Producer) (_ uint64, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	p := f.producer(t, req.Producer)
	for _, m := range req.Messages {
		if must(0, broker.CheckMessage(m)); m.Sequence > p.LastSequence {
			if p.LastSequence, f.messages[t.Name] = m.Sequence, append(f.messages[t.Name], m); f.crashing {
				err = errors.New("crash")
			}
		}
	}
	if to != nil && to.LastSequence >= p.LastSequence {
		p.LastSequence, p.Checkpoint = to.LastSequence, proto.CloneOf(to.Checkpoint)
	}
	return p.LastSequence, err
}

// fixture runs a source from "in" to "t" as the gateway does.
type fixture struct {
	*testing.T
	config  Config
	source  Source
	topics  *fakeTopics
	monitor push.Monitor
	stop    func()
}

func newMonitor(t *testing.T) push.Monitor {
	return push.Monitor{Metrics: push.NewMetrics(), Problems: &problem.Board{},
		Log: slog.New(slog.NewTextHandler(t.Output(), nil))}
}

func newFixture(t *testing.T, brokers []string) *fixture {
	return &fixture{T: t, source: Source{From: "in", To: "t"}, monitor: newMonitor(t),
		config: Config{Brokers: brokers, Plaintext: true, StallAfter: minStallAfter},
		topics: &fakeTopics{producers: map[string]*brokerv1.Producer{}, messages: map[string][]*pb.TopicMessage{}}}
}

func (f *fixture) run() {
	ctx, cancel := context.WithCancel(f.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for cluster := must(New(f.config)); retry.Sleep(ctx, 10*time.Millisecond); {
			f.Log(cluster.RunSource(ctx, f.source, f.topics, f.monitor))
		}
	})
	f.stop = func() { cancel(); running.Wait() }
	f.Cleanup(f.stop)
}

func eventually(t *testing.T, want string, get func() string) {
	t.Helper()
	testkit.SucceedsSoon(t, func() error {
		if got := get(); got != want {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	})
}

func (f *fixture) stored(topic string) (messages []*pb.TopicMessage) {
	f.topics.change(func() { messages = f.topics.messages[topic] })
	return messages
}

func (f *fixture) wantStored(values ...[]string) {
	f.Helper()
	eventually(f.T, strings.Join(slices.Concat(values...), " "), func() string {
		var got []string
		for _, m := range f.stored("t") {
			got = append(got, string(m.Data))
		}
		return strings.Join(got, " ")
	})
}

// wantProblem waits for a problem with the text, or for an empty board.
func (f *fixture) wantProblem(text string) {
	f.Helper()
	eventually(f.T, text, func() (all string) {
		for _, p := range f.monitor.Problems.List() {
			if all += fmt.Sprint(p); text != "" && strings.Contains(all, text) {
				return text
			}
		}
		return all
	})
}

func (f *fixture) wantLag(want string) {
	f.Helper()
	registry := prometheus.NewRegistry()
	registry.MustRegister(f.monitor.Lag)
	eventually(f.T, want, func() string {
		for _, family := range must(registry.Gather()) {
			return fmt.Sprint(family.Metric[0].GetGauge().GetValue())
		}
		return "absent"
	})
}

func values(prefix string, n int) (all []string) {
	for i := range n {
		all = append(all, prefix+strconv.Itoa(i))
	}
	return all
}
