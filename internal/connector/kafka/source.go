package kafka

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	discoverEvery   = 10 * time.Second
	fetchBytes      = 8 << 20
	publishBytes    = 1 << 20
	publishMessages = 1000
	parallelWrites  = 8
)

var errRecreated = errors.New("one of the topics was recreated; copying from the start")

// Source copies a Kafka topic into a topic. Each partition is a producer whose sequences are its offsets, so a record
// and its offset commit together, and a second reader stores nothing twice.
type Source struct {
	From       string `yaml:"from"`
	To         string `yaml:"to"`
	BinaryKeys bool   `yaml:"binary_keys"`

	needsKey bool
}

var validTarget = regexp.MustCompile(`^[a-z][a-z0-9._-]{0,122}$`) // leaves room for ".dead"

func (s Source) check(earlier []Source) error {
	switch {
	case !validTopic.MatchString(s.From):
		return fmt.Errorf("from: %w", errTopicName)
	case !validTarget.MatchString(s.To):
		return errors.New("to: want a topic name: 1 to 123 of a-z, 0-9, '.', '_' and '-', starting with a letter")
	case slices.ContainsFunc(earlier, func(o Source) bool { return o.From == s.From && o.To == s.To }):
		return errors.New("the source is listed twice")
	}
	return nil
}

// Topics is the part of the broker that a source writes to.
type Topics interface {
	Topic(ctx context.Context, name string) (*pb.Topic, error)
	CreateTopic(context.Context, *pb.CreateTopicRequest) (*pb.CreateTopicResponse, error)
	PublishTo(context.Context, *pb.Topic, *pb.PublishRequest) (*pb.PublishResponse, error)
}

type reader struct {
	Source
	topics     Topics
	target     *pb.Topic // whose offsets are in next
	log        *slog.Logger
	lag        *prometheus.GaugeVec
	client     *kgo.Client
	topicID    [16]byte
	next       []int64 // offset by partition
	discovered time.Time
}

// NewLagGauge returns the metric that a node's sources share.
func NewLagGauge() *prometheus.GaugeVec {
	return prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "granary_kafka_source_lag",
		Help: "Offsets left to read in a Kafka partition at the last fetch."}, []string{"from", "to", "partition"})
}

// RunSource copies records until ctx ends or an error occurs.
func (c *Cluster) RunSource(ctx context.Context, s Source, t Topics, log *slog.Logger, lag *prometheus.GaugeVec) error {
	topic, err := t.Topic(ctx, s.To)
	if err != nil {
		return err
	}
	s.needsKey = topic.GetRetention() == pb.Retention_RETENTION_LATEST_PER_KEY
	client, err := c.connect(kgo.WithContext(ctx), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.FetchMaxBytes(fetchBytes), kgo.FetchMaxWait(time.Second), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return err
	}
	defer client.Close()
	defer lag.DeletePartialMatch(prometheus.Labels{"from": s.From, "to": s.To})
	r := &reader{Source: s, topics: t, target: topic, log: log, lag: lag, client: client}
	for err == nil {
		if time.Since(r.discovered) >= discoverEvery {
			err = r.discover(ctx)
		} else {
			err = r.poll(ctx)
		}
	}
	return err
}

// producer is stored in journals and must never change. With the topic's id, a recreated topic starts at offset 0.
func (r *reader) producer(partition int32) string {
	return fmt.Sprintf("kafka-%.16x-%d", sha256.Sum256(append([]byte(r.From), r.topicID[:]...)), partition)
}

// discover starts reading new partitions at their stored offsets. It also reveals an outage, which polling hides.
func (r *reader) discover(ctx context.Context) error {
	if current, err := r.topics.Topic(ctx, r.To); err != nil || current.GetId() != r.target.GetId() {
		return cmp.Or(err, errRecreated)
	}
	brief, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &r.From}}}
	res, err := req.RequestWith(brief, r.client)
	switch {
	case err != nil:
		return err
	case len(res.Topics) != 1:
		return kerr.UnknownTopicOrPartition
	case res.Topics[0].ErrorCode != 0:
		return kerr.ErrorForCode(res.Topics[0].ErrorCode)
	case len(r.next) > 0 && res.Topics[0].TopicID != r.topicID:
		return errRecreated
	}
	r.topicID = res.Topics[0].TopicID
	added := map[int32]kgo.Offset{}
	for p := int32(len(r.next)); int(p) < len(res.Topics[0].Partitions); p++ {
		stored, err := r.topics.PublishTo(ctx, r.target, &pb.PublishRequest{Producer: r.producer(p)})
		if err != nil {
			return err
		}
		r.next = append(r.next, int64(stored.GetLastSequence()))
		r.setLag(p, 0)
		added[p] = kgo.NewOffset().At(r.next[p])
	}
	if r.discovered = time.Now(); len(added) > 0 {
		r.client.AddConsumePartitions(map[string]map[int32]kgo.Offset{r.From: added})
	}
	return nil
}

func (r *reader) poll(ctx context.Context) error {
	brief, cancel := context.WithDeadline(ctx, r.discovered.Add(discoverEvery))
	defer cancel()
	fetches := r.client.PollFetches(brief)
	if err := fetches.Err(); err != nil && !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
		return cmp.Or(ctx.Err(), err)
	}
	for _, fetch := range fetches {
		for _, topic := range fetch.Topics {
			if topic.TopicID != r.topicID && topic.TopicID != [16]byte{} {
				return errRecreated
			}
			var writes errgroup.Group
			writes.SetLimit(parallelWrites)
			for _, p := range topic.Partitions {
				writes.Go(func() error { return r.store(ctx, p) })
			}
			if err := writes.Wait(); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *reader) store(ctx context.Context, p kgo.FetchPartition) error {
	if len(p.Records) == 0 {
		return nil
	}
	next := &r.next[p.Partition]
	if p.Records[0].Offset < *next {
		return fmt.Errorf("partition %d was truncated below offset %d, which is already stored", p.Partition, *next)
	}
	if *next > 0 && p.LogStartOffset > *next {
		r.log.Warn("Kafka deleted records that may not have been read", "partition", p.Partition,
			"stored_offset", *next, "first_offset", p.LogStartOffset)
	}
	var messages, dead []*pb.TopicMessage
	for _, record := range p.Records {
		if *next = record.Offset + 1; record.Attrs.IsControl() {
			continue
		}
		if m, err := r.decode(record); err != nil {
			dead = append(dead, deadLetter(record, err))
		} else {
			messages = append(messages, m)
		}
	}
	r.setLag(p.Partition, p.HighWatermark-*next)
	// Dead letters go first, because a restart resumes after the last message.
	if err := r.publishDead(ctx, p.Partition, dead); err != nil {
		return err
	}
	return r.publish(ctx, r.target, p.Partition, messages)
}

func (r *reader) setLag(partition int32, lag int64) {
	r.lag.WithLabelValues(r.From, r.To, strconv.Itoa(int(partition))).Set(float64(lag))
}

func (r *reader) publishDead(ctx context.Context, partition int32, dead []*pb.TopicMessage) error {
	if len(dead) == 0 {
		return nil
	}
	name := r.To + ".dead"
	topic, err := r.topics.Topic(ctx, name)
	if status.Code(err) == codes.NotFound {
		r.log.Warn("creating a topic for undecodable Kafka records", "topic", name)
		var created *pb.CreateTopicResponse
		created, err = r.topics.CreateTopic(ctx, &pb.CreateTopicRequest{Topic: &pb.Topic{Name: name}})
		topic = created.GetTopic()
	}
	if err != nil {
		return err
	}
	return r.publish(ctx, topic, partition, dead)
}

func (r *reader) publish(ctx context.Context, topic *pb.Topic, partition int32, messages []*pb.TopicMessage) error {
	for len(messages) > 0 {
		n := 0
		for size := 0; n < min(len(messages), publishMessages) && size < publishBytes; n++ {
			size += messages[n].SizeVT()
		}
		req := &pb.PublishRequest{Producer: r.producer(partition), Messages: messages[:n]}
		if _, err := r.topics.PublishTo(ctx, topic, req); err != nil {
			return err
		}
		messages = messages[n:]
	}
	return nil
}
