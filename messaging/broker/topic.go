package broker

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strconv"
	"time"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/system/queue"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const maxPartitions = 256

// CreateTopic implements TopicService.CreateTopic.
func (b *Broker) CreateTopic(ctx context.Context, req *pb.CreateTopicRequest) (*pb.CreateTopicResponse, error) {
	topic := &pb.Topic{
		Name: req.Topic.GetName(), MaxAge: req.Topic.GetMaxAge(),
		Retention:  cmp.Or(req.Topic.GetRetention(), pb.Retention_RETENTION_AGE),
		Partitions: cmp.Or(req.Topic.GetPartitions(), queue.DefaultPartitions),
	}
	switch err := cmp.Or(
		b.checkTopicName(ctx, "topic.name", topic.Name),
		checkDuration(InvalidTopic, "topic.max_age", topic.MaxAge, time.Second, grains.MaxReminder),
	); {
	case err != nil:
		return nil, err
	case pb.Retention_name[int32(topic.Retention)] == "":
		return nil, answer.Invalid(InvalidTopic, "topic.retention", "unknown value %d", topic.Retention)
	case topic.Partitions > maxPartitions:
		return nil, answer.Invalid(InvalidTopic, "topic.partitions", "must be from 1 to %d", maxPartitions)
	}
	if limitsAge(topic) {
		if err := b.StartClock(ctx); err != nil {
			return nil, err
		}
	}
	result, err := b.call(ctx, registryGrain, proto.CloneOf(topic))
	if err != nil {
		return nil, err
	}
	topic.Id = result.Id
	return &pb.CreateTopicResponse{Topic: topic, Existed: result.Existed}, nil
}

func (b *Broker) checkTopicName(ctx context.Context, field, name string) error {
	switch taken, err := b.isKindStream(ctx, name); {
	case err != nil:
		return err
	case taken:
		return answer.InvalidCode(codes.AlreadyExists, queue.NameTaken, field, "%q is a stream that kinds publish to", name)
	}
	return checkName(InvalidTopic, field, name)
}

// isKindStream reports whether a name refers to a stream of kinds. A topic keeps its name when a later version of a
// kind declares such a stream.
func (b *Broker) isKindStream(ctx context.Context, name string) (bool, error) {
	declares := func(k *grains.Definition) bool { return slices.Contains(k.Streams(), name) }
	if !slices.ContainsFunc(b.catalog.Kinds(), declares) {
		return false, nil
	}
	// No new topic gets the name, so any copy of the registry proves that there is none.
	if last := b.registry.Load(); !b.Available() || last != nil && queue.Find(last.state.Topics, name) == nil {
		return true, nil
	}
	registry, err := b.Registry(ctx)
	return err == nil && queue.Find(registry.Topics, name) == nil, err
}

// ListTopics implements TopicService.ListTopics.
func (b *Broker) ListTopics(ctx context.Context, _ *pb.ListTopicsRequest) (*pb.ListTopicsResponse, error) {
	registry, err := b.Registry(ctx)
	return proto.CloneOf(&pb.ListTopicsResponse{Topics: registry.GetTopics()}), err
}

// DeleteTopic implements TopicService.DeleteTopic.
func (b *Broker) DeleteTopic(ctx context.Context, req *pb.DeleteTopicRequest) (*pb.DeleteTopicResponse, error) {
	if err := checkName(InvalidTopic, "topic", req.Topic); err != nil {
		return nil, err
	}
	if err := b.checkUnusedByViews(ctx, req.Topic); err != nil {
		return nil, err
	}
	_, err := b.call(ctx, registryGrain, &pb.DeleteTopicRequest{Topic: req.Topic})
	return &pb.DeleteTopicResponse{}, err
}

// Topic returns a topic, which the caller must not change.
func (b *Broker) Topic(ctx context.Context, name string) (*pb.Topic, error) {
	registry, err := b.Registry(ctx)
	if err != nil {
		return nil, err
	}
	if topic := queue.Find(registry.Topics, name); topic != nil {
		return topic, nil
	}
	return nil, errorOf(queue.NoTopic(name))
}

// KeyPrefix starts the keys of a topic's grains. It has the id, so that a recreated topic starts empty.
func KeyPrefix(t *pb.Topic) string { return strconv.FormatUint(t.Id, 10) + "/" }

func compacted(t *pb.Topic) bool { return t.GetRetention() == pb.Retention_RETENTION_LATEST_PER_KEY }

// partitionOf returns the rest of the grain's key. A compacted topic has a grain per key, so that retention can drop
// whole records.
func partitionOf(t *pb.Topic, key string) string {
	if compacted(t) {
		sum := sha256.Sum256([]byte(key))
		return hex.EncodeToString(sum[:16])
	}
	return strconv.FormatUint(xxhash.Sum64String(key)%uint64(t.Partitions), 10)
}

func topicGrain(t *pb.Topic, partition string) string {
	return queue.TopicKind + "/" + KeyPrefix(t) + partition
}
