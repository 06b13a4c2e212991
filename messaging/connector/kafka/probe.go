package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	listTimeout = 5 * time.Second
	// Timestamps with a special meaning in ListOffsets.
	latest, earliest = -1, -2
)

var errNoLeader = errors.New("it has no leader")

// probe asks the brokers about a topic. Unlike a consumer, which retries in silence, it returns their errors.
type probe struct {
	client *kgo.Client
	topic  string
	layout atomic.Pointer[layout]
}

// layout is a topic's metadata.
type layout struct {
	topicID   [16]byte
	leaders   []leader // by partition
	addresses map[int32]string
}

type leader struct{ id, epoch int32 }

func (b *probe) refresh(ctx context.Context) (*layout, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &b.topic}}}
	res, err := req.RequestWith(ctx, b.client)
	switch {
	case err != nil:
		return nil, err
	case len(res.Topics) != 1:
		return nil, kerr.UnknownTopicOrPartition
	case res.Topics[0].ErrorCode != 0:
		return nil, kerr.ErrorForCode(res.Topics[0].ErrorCode)
	}
	partitions := res.Topics[0].Partitions
	l := &layout{res.Topics[0].TopicID, make([]leader, len(partitions)), map[int32]string{}}
	for _, p := range partitions {
		if p.Partition < 0 || int(p.Partition) >= len(partitions) {
			return nil, fmt.Errorf("the metadata lists partition %d of %d", p.Partition, len(partitions))
		}
		l.leaders[p.Partition] = leader{p.Leader, p.LeaderEpoch}
	}
	for _, broker := range res.Brokers {
		l.addresses[broker.NodeID] = net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port)))
	}
	b.layout.Store(l)
	return l, nil
}

func (b *probe) leader(partition int32) leader {
	if leaders := b.layout.Load().leaders; int(partition) < len(leaders) {
		return leaders[partition]
	}
	return leader{-1, -1}
}

// bounds are the first offset and the high watermark of a partition.
type bounds struct {
	start, end int64
	known      bool
	// err is why the partition cannot be read. The offsets may be known all the same.
	err error
}

// bounds returns those of each partition.
func (b *probe) bounds(ctx context.Context, l *layout) []bounds {
	all, led := make([]bounds, len(l.leaders)), map[int32][]int32{}
	for p, leader := range l.leaders {
		if all[p].err = errNoLeader; leader.id >= 0 {
			led[leader.id] = append(led[leader.id], int32(p))
		}
	}
	var requests sync.WaitGroup
	for id, partitions := range led {
		requests.Go(func() {
			found, err := b.list(ctx, b.client.Broker(int(id)), partitions)
			if err != nil {
				// If only the advertised address is wrong, the leader still answers at a configured one.
				for _, seed := range b.client.SeedBrokers() {
					if found, _ = b.list(ctx, seed, partitions); found[partitions[0]].known {
						break
					}
				}
				err = fmt.Errorf("its leader, which advertises %s, is unreachable: %w", l.addresses[id], err)
			}
			for _, p := range partitions {
				if all[p] = found[p]; err != nil || !all[p].known {
					all[p].err = cmp.Or(err, all[p].err, errNoLeader)
				}
			}
		})
	}
	requests.Wait()
	return all
}

func (b *probe) list(ctx context.Context, broker *kgo.Broker, partitions []int32) (map[int32]bounds, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	found := map[int32]bounds{}
	for _, timestamp := range []int64{earliest, latest} {
		req := kmsg.NewPtrListOffsetsRequest()
		req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: b.topic}}
		for _, p := range partitions {
			req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.ListOffsetsRequestTopicPartition{
				Partition: p, CurrentLeaderEpoch: -1, Timestamp: timestamp, MaxNumOffsets: 1})
		}
		res, err := req.RequestWith(ctx, broker)
		if err != nil {
			return nil, err
		}
		for _, topic := range res.Topics {
			for _, p := range topic.Partitions {
				f := found[p.Partition]
				if f.err = cmp.Or(f.err, kerr.ErrorForCode(p.ErrorCode)); timestamp == earliest {
					f.start = p.Offset
				} else {
					f.end, f.known = p.Offset, f.err == nil
				}
				found[p.Partition] = f
			}
		}
	}
	return found, nil
}

// fetch returns the records of one batch from an offset on, even aborted ones, and the offset after that batch.
func (b *probe) fetch(ctx context.Context, partition int32, offset int64) (kgo.FetchPartition, int64, error) {
	p, next, err := b.fetchOnce(ctx, partition, offset)
	if err == nil || errors.Is(err, kerr.OffsetOutOfRange) {
		return p, next, err
	}
	if _, err := b.refresh(ctx); err != nil { // the leader may have changed
		return p, next, err
	}
	return b.fetchOnce(ctx, partition, offset)
}

// fetchByName avoids the versions that need a topic id, which a topic may lack even on a broker that supports them.
type fetchByName struct{ *kmsg.FetchRequest }

func (fetchByName) MaxVersion() int16 { return 12 }

func (b *probe) fetchOnce(ctx context.Context, partition int32, offset int64) (p kgo.FetchPartition, _ int64, _ error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	leader := b.leader(partition)
	if leader.id < 0 {
		return p, 0, errNoLeader
	}
	// A broker returns the first batch even if it exceeds the limit.
	wanted := kmsg.NewFetchRequestTopicPartition()
	wanted.Partition, wanted.FetchOffset, wanted.PartitionMaxBytes = partition, offset, 1
	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes, req.IsolationLevel = fetchBytes, 1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: b.topic, Partitions: []kmsg.FetchRequestTopicPartition{wanted}}}
	response, err := b.client.Broker(int(leader.id)).Request(ctx, fetchByName{req})
	if err != nil {
		return p, 0, err
	}
	res := response.(*kmsg.FetchResponse)
	if len(res.Topics) != 1 || len(res.Topics[0].Partitions) != 1 {
		return p, 0, cmp.Or(kerr.ErrorForCode(res.ErrorCode), errors.New("the broker's response lacks the partition"))
	}
	options := kgo.ProcessFetchPartitionOpts{
		KeepControlRecords: true, Offset: offset, Topic: b.topic, Partition: partition,
	}
	p, next := kgo.ProcessFetchPartition(options, &res.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
	return p, next, p.Err
}

// record returns the record at an offset, or nil if the log has none there.
func (b *probe) record(ctx context.Context, partition int32, offset int64) (*kgo.Record, error) {
	switch p, _, err := b.fetch(ctx, partition, offset); {
	case errors.Is(err, kerr.OffsetOutOfRange):
		return nil, nil
	case err != nil || len(p.Records) == 0 || p.Records[0].Offset != offset:
		return nil, err
	default:
		return p.Records[0], nil
	}
}

// epochEnd returns the offset at which a past leader epoch ends in the current log, or -1 if that is unknown.
func (b *probe) epochEnd(ctx context.Context, partition, epoch int32) (int64, error) {
	leader := b.leader(partition)
	if epoch < 0 || leader.epoch <= epoch {
		return -1, nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req := &kmsg.OffsetForLeaderEpochRequest{ReplicaID: -1, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{
		Topic: b.topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{
			{Partition: partition, CurrentLeaderEpoch: -1, LeaderEpoch: epoch},
		},
	}}}
	res, err := req.RequestWith(ctx, b.client.Broker(int(leader.id)))
	if err != nil || len(res.Topics) != 1 || len(res.Topics[0].Partitions) != 1 {
		return -1, err
	}
	p := res.Topics[0].Partitions[0]
	return p.EndOffset, kerr.ErrorForCode(p.ErrorCode)
}
