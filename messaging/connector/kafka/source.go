package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/internal/lazyregexp"
	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/messaging/broker"
	"github.com/granary-dev/granary/messaging/connector/push"
	"github.com/granary-dev/granary/messaging/connector/serde"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	fetchBytes      = 8 << 20
	publishBytes    = 1 << 20
	publishMessages = 1000
	parallelWrites  = 8
	// registryLag is how long a replica of the registry may take to learn of a record's schema.
	registryLag = 10 * time.Second
)

var errRecreated = errors.New("one of the topics was recreated; copying from the start")

// Source copies a Kafka topic into a topic. Each partition is a producer whose sequences follow its offsets, so a
// record and its offset commit together, and a second reader stores nothing twice.
type Source struct {
	From        string       `yaml:"from"`
	To          string       `yaml:"to"`
	BinaryKeys  bool         `yaml:"binary_keys"`
	KeyFormat   serde.Format `yaml:"key_format"`
	ValueFormat serde.Format `yaml:"value_format"`
	// Undecodable is "dead-letter", the default, or "stall".
	Undecodable string `yaml:"undecodable"`
	// Start is where a new source begins: "beginning", the default, "end", or a time in RFC 3339.
	Start string `yaml:"start"`
}

// Name is unique among sources and subscriptions. The feeds of apps find a topic's sources by its ending.
func (s Source) Name() string { return "kafka:" + s.From + ">" + s.To }

var validTarget = lazyregexp.MustCompile(`^[a-z][a-z0-9._-]{0,122}$`) // leaves room for ".dead"

func (s Source) check(earlier []Source, registry *serde.Registry) error {
	switch key, value := s.KeyFormat.Check(registry), s.ValueFormat.Check(registry); {
	case !validTopic.MatchString(s.From):
		return fmt.Errorf("from: %w", errTopicName)
	case !validTarget.MatchString(s.To):
		return errors.New("to: want a topic name: 1 to 123 of a-z, 0-9, '.', '_' and '-', starting with a letter")
	case slices.ContainsFunc(earlier, func(o Source) bool { return o.Name() == s.Name() }):
		return errors.New("the source is listed twice")
	case key != nil:
		return fmt.Errorf("key_format: %w", key)
	case value != nil:
		return fmt.Errorf("value_format: %w", value)
	case s.BinaryKeys && s.KeyFormat.Decodes():
		return errors.New("binary_keys cannot be combined with key_format")
	case !slices.Contains([]string{"", "dead-letter", "stall"}, s.Undecodable):
		return errors.New("undecodable: want dead-letter or stall")
	}
	_, err := s.startTimestamp()
	return err
}

// Topics is the part of the broker that a source writes to.
type Topics interface {
	Topic(ctx context.Context, name string) (*pb.Topic, error)
	CreateTopic(context.Context, *pb.CreateTopicRequest) (*pb.CreateTopicResponse, error)
	PublishTo(context.Context, *pb.Topic, *pb.PublishRequest) (*pb.PublishResponse, error)
	Advance(context.Context, *pb.Topic, *pb.PublishRequest, *brokerv1.Producer) (uint64, error)
	Position(ctx context.Context, topic *pb.Topic, producer string) (*brokerv1.Producer, error)
	ReportSource(name string, progress func(now int64) []broker.PartitionProgress) (stop func())
}

// reader is one run of a source. One goroutine copies records, and another watches the partitions.
type reader struct {
	Source
	*Cluster
	monitor push.Monitor
	topics  Topics
	target  *pb.Topic
	client  *kgo.Client
	probe   *probe
	topicID [16]byte // as first reported in this run

	mu         sync.Mutex
	partitions []*partition
	notices    map[string]*notice // by condition
}

// RunSource copies records until ctx ends or an error occurs. When a partition's log changes under it, it returns an
// error, and the next run finds where to continue.
func (c *Cluster) RunSource(ctx context.Context, s Source, t Topics, m push.Monitor) error {
	r := &reader{Source: s, Cluster: c, monitor: m, topics: t, probe: &probe{topic: s.From},
		notices: map[string]*notice{}}
	var err error
	if r.target, err = t.Topic(ctx, s.To); err != nil {
		return err
	}
	if r.client, err = c.connect(kgo.WithContext(ctx), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords(), kgo.FetchMaxBytes(fetchBytes), kgo.FetchMaxWait(fetchWait),
		kgo.ConsumeResetOffset(kgo.NoResetOffset())); err != nil {
		return err
	}
	defer r.client.Close()
	// The probe has its own connections, where no long poll delays it.
	if r.probe.client, err = c.connect(kgo.WithContext(ctx)); err != nil {
		return err
	}
	defer r.probe.client.Close()
	defer m.Lag.DeletePartialMatch(prometheus.Labels{"from": s.From, "to": s.To})
	defer r.expireNotices(0)
	for _, counter := range []string{"stored", "dead_lettered"} {
		m.Records.WithLabelValues(s.From, s.To, counter)
	}
	for _, reason := range []string{"truncated", "deleted"} {
		m.Gaps.WithLabelValues(s.From, s.To, reason)
	}
	stopReports := t.ReportSource(s.Name(), r.report)
	defer stopReports()
	both, ctx := errgroup.WithContext(ctx)
	both.Go(func() error { return r.watch(ctx) })
	both.Go(func() error { return r.copy(ctx) })
	return both.Wait()
}

// copy fetches and stores records until ctx ends or an error occurs.
func (r *reader) copy(ctx context.Context) error {
	for busy := false; ; {
		err := r.poll(ctx, busy)
		if err != nil {
			return err
		}
		busy, err = r.step(ctx)
		if err != nil {
			return err
		}
	}
}

// poll queues the fetched records. Unless the source is busy, it waits briefly for some.
func (r *reader) poll(ctx context.Context, busy bool) error {
	wait, cancel := context.WithTimeout(ctx, fetchWait)
	defer cancel()
	if busy {
		wait = nil // the client then returns at once
	}
	fetches := r.client.PollFetches(wait)
	for _, e := range fetches.Errors() {
		if e.Partition < 0 && errors.Is(e.Err, context.DeadlineExceeded) {
			continue
		}
		return cmp.Or(ctx.Err(), fmt.Errorf("partition %d: %w", e.Partition, e.Err))
	}
	r.mu.Lock()
	partitions, topicID := r.partitions, r.topicID
	r.mu.Unlock()
	for _, fetch := range fetches {
		for _, topic := range fetch.Topics {
			if err := checkTopicID(topicID, topic.TopicID); err != nil {
				return err
			}
			checks, ctx := errgroup.WithContext(ctx)
			checks.SetLimit(parallelWrites)
			for _, p := range topic.Partitions {
				if len(p.Records) > 0 {
					checks.Go(func() error { return r.enqueue(ctx, partitions[p.Partition], p) })
				}
			}
			err := checks.Wait()
			if err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

// checkTopicID ignores a missing id, which the brokers that are not yet upgraded report.
func checkTopicID(known, reported [16]byte) error {
	switch {
	case reported == known || reported == [16]byte{}:
		return nil
	case known == [16]byte{}:
		return errors.New("the Kafka topic now has an id; continuing from the stored offsets")
	}
	return errRecreated
}

func (r *reader) store(ctx context.Context, p *partition, records []*kgo.Record) error {
	for len(records) > 0 {
		var b batch
		n := 0
		for ; n < min(len(records), publishMessages) && b.bytes < publishBytes; n++ {
			if stalled := r.convert(ctx, p, records[n], &b); stalled != nil {
				p.blocked.Store(stalled)
				break
			}
		}
		if n == 0 {
			if !retry.Sleep(ctx, min(r.stallAfter, time.Second)) {
				return ctx.Err()
			}
			continue
		}
		p.blocked.Store(nil)
		// Dead letters go first, because a restart resumes after the saved offset.
		if err := r.publishDead(ctx, p, b.dead); err != nil {
			return err
		}
		p.sample(records[:n]...)
		if err := r.save(ctx, p, records[n-1].Offset+1, b.messages); err != nil {
			return err
		}
		r.monitor.Records.WithLabelValues(r.From, r.To, "stored").Add(float64(len(b.messages)))
		records = records[n:]
	}
	r.setLag(p, p.queue.highWatermark-p.next.Load())
	return nil
}

func (r *reader) setLag(p *partition, lag int64) {
	r.monitor.Lag.WithLabelValues(r.From, r.To, strconv.Itoa(int(p.id))).Set(float64(max(lag, 0)))
}

type batch struct {
	messages []*pb.TopicMessage
	// dead holds the first parts of the dead letters, then the second parts, and so on.
	dead  [][]*pb.TopicMessage
	bytes int
}

// convert adds a record to the batch, or returns why the partition must wait.
func (r *reader) convert(ctx context.Context, p *partition, record *kgo.Record, b *batch) *stall {
	if record.Attrs.IsControl() {
		return nil
	}
	switch m, err := r.decode(ctx, record); {
	case err == nil:
		m.Sequence = p.sequence(record.Offset + 1)
		b.messages, b.bytes = append(b.messages, m), b.bytes+m.SizeVT()
	case errors.Is(err, serde.ErrUnavailable),
		errors.Is(err, serde.ErrUnknownSchema) && time.Since(record.Timestamp).Abs() < registryLag:
		return &stall{cause: err.Error(), remedy: "check the schema registry and kafka.schema_registry"}
	case r.Undecodable == "stall":
		return &stall{cause: fmt.Sprintf("the record at offset %d cannot be decoded", record.Offset), detail: err.Error(),
			remedy: "see the node's log, then correct the source's formats or set undecodable: dead-letter"}
	default:
		for part, letter := range deadLetters(record, err) {
			if letter.Sequence = p.sequence(record.Offset + 1); part == len(b.dead) {
				b.dead = append(b.dead, nil)
			}
			b.dead[part], b.bytes = append(b.dead[part], letter), b.bytes+letter.SizeVT()
		}
	}
	return nil
}

func (r *reader) publishDead(ctx context.Context, p *partition, parts [][]*pb.TopicMessage) error {
	if len(parts) == 0 {
		return nil
	}
	name := r.To + ".dead"
	topic, err := r.topics.Topic(ctx, name)
	if status.Code(err) == codes.NotFound {
		var created *pb.CreateTopicResponse
		created, err = r.topics.CreateTopic(ctx, &pb.CreateTopicRequest{Topic: &pb.Topic{Name: name}})
		topic = created.GetTopic()
	}
	for part := 0; part < len(parts) && err == nil; part++ {
		req := &pb.PublishRequest{Producer: p.producer, Messages: parts[part]}
		if part > 0 { // the parts of a record share its sequence
			req.Producer += "-" + strconv.Itoa(part)
		}
		_, err = r.topics.PublishTo(ctx, topic, req)
	}
	if err != nil {
		return err
	}
	r.monitor.Records.WithLabelValues(r.From, r.To, "dead_lettered").Add(float64(len(parts[0])))
	r.notify("kafka_source_dead_letters", fmt.Sprintf("Kafka source %s moved undecodable records to %s", r.Name(), name),
		"read their kafka-error header, and check the source's key_format and value_format")
	return nil
}
