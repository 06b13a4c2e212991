package eval

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/run"
	"github.com/granary-dev/granary/client"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// localNode is an empty node in this process. It has a single shard, which applies a batch in time order, also at the
// grains that its events send to.
type localNode struct {
	run.Node
	conn     grpc.ClientConnInterface
	producer *client.Producer
	stop     func()
	rejections
}

// rejections counts the events that a node refused as invalid.
type rejections struct {
	Rejected       int    `json:"rejected"`
	FirstRejection string `json:"firstRejection,omitempty"`
}

func startNode(ctx context.Context, a *cli.App, h *run.Host) (*localNode, error) {
	node, stop, err := run.StartTemporaryNode(ctx, a, h, 1)
	if err != nil {
		return nil, err
	}
	conn, err := (&cli.Target{Addresses: []string{node.Addr()}, Timeout: time.Minute}).DialRetrying()
	if err != nil {
		stop()
		return nil, err
	}
	return newLocalNode(node, conn, func() {
		conn.Close()
		stop()
	})
}

func newLocalNode(node run.Node, conn grpc.ClientConnInterface, stop func()) (*localNode, error) {
	producer, err := client.NewProducer(conn, client.ProducerOptions{})
	if err != nil {
		stop()
		return nil, err
	}
	return &localNode{Node: node, conn: conn, producer: producer, stop: stop}, nil
}

func (n *localNode) close() {
	_ = n.producer.Close() // publish has reported any failure
	n.stop()
}

// publish returns when the events, and all events that they or earlier requests caused, have been applied.
func (n *localNode) publish(ctx context.Context, events []*granaryv1.Event) error {
	for batch := range slices.Chunk(events, client.MaxBatchEvents) {
		var exceptions []client.Exception
		err := n.producer.PublishBatch(ctx, batch, func(r client.BatchResult) { exceptions = r.Exceptions })
		if err := cmp.Or(err, n.producer.Flush(ctx)); err != nil {
			return err
		}
		for _, e := range exceptions {
			if err := n.reject(batch[e.Index].GetGrain(), e.Err); err != nil {
				return err
			}
		}
	}
	return n.AwaitIdle(ctx)
}

// reject counts an invalid event, and returns any other error.
func (r *rejections) reject(grain string, err error) error {
	s := status.Convert(err)
	if s.Code() != codes.InvalidArgument && s.Code() != codes.FailedPrecondition {
		return fmt.Errorf("%s: %w", grain, err)
	}
	r.Rejected++
	r.FirstRejection = cmp.Or(r.FirstRejection, grain+": "+s.Message())
	return nil
}

// checkDeadLetters fails if a handler has failed on a send, which no acknowledgement reports.
func (n *localNode) checkDeadLetters(ctx context.Context) error {
	list, err := granaryv1.NewDeadLetterServiceClient(n.conn).List(ctx, &granaryv1.DeadLetterServiceListRequest{})
	if err != nil || len(list.DeadLetters) == 0 {
		return err
	}
	first := list.DeadLetters[0]
	return fmt.Errorf("%s failed on %s: %s", first.Grain, first.Type, first.Reason)
}
