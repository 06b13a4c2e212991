package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/internal/paging"
	"github.com/granary-dev/granary/internal/rpcretry"
	operationsv1 "github.com/granary-dev/granary/proto/granary/operations/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Cluster is the source of a backup.
type Cluster struct {
	// Conn reaches any node. Dial connects to the others, for shards that this node cannot export.
	Conn grpc.ClientConnInterface
	Dial func(address string) (Conn, error)
	// Timeout limits a unary call, and RetryFor how long a shard may be unavailable.
	Timeout, RetryFor time.Duration
	// AllowLost leaves out the segments of which the cluster has no intact copy, and lists them in [Shard.Lost].
	AllowLost bool

	id string // as first reported through Conn
}

// Conn is a connection to one node.
type Conn interface {
	grpc.ClientConnInterface
	io.Closer
}

func (c Cluster) journals(ctx context.Context) (res *granaryv1.ListJournalsResponse, err error) {
	err = rpcretry.Call(ctx, c.RetryFor, func() error {
		ctx, cancel := context.WithTimeout(ctx, c.Timeout)
		defer cancel()
		res, err = granaryv1.NewBackupServiceClient(c.Conn).ListJournals(ctx, &granaryv1.ListJournalsRequest{})
		return err
	})
	return res, err
}

// Record gives the cluster the time of a complete backup.
func (c Cluster) Record(ctx context.Context, m *Manifest) error {
	return rpcretry.Call(ctx, c.RetryFor, func() error {
		ctx, cancel := context.WithTimeout(ctx, c.Timeout)
		defer cancel()
		_, err := operationsv1.NewOperationsServiceClient(c.Conn).
			RecordBackup(ctx, &operationsv1.RecordBackupRequest{Time: timestamppb.New(m.Time)})
		return err
	})
}

type export func(context.Context, granaryv1.BackupServiceClient) error

func (f export) on(ctx context.Context, conn grpc.ClientConnInterface) error {
	ctx, cancel := context.WithCancel(ctx) // ends streams that were not read to the end
	defer cancel()
	return f(ctx, granaryv1.NewBackupServiceClient(conn))
}

// onReplica runs an export on the first node that can serve it. With fresh, it tries the shard's leader first.
func (c Cluster) onReplica(ctx context.Context, shard uint64, fresh bool, f export) error {
	return rpcretry.Call(ctx, c.RetryFor, func() (err error) {
		if !fresh {
			if err = f.on(ctx, c.Conn); !tryElsewhere(err) {
				return err
			}
		}
		for _, address := range c.replicas(ctx, shard) {
			failure := c.onNode(ctx, address, f)
			if !tryElsewhere(failure) {
				return failure
			}
			if status.Code(err) != codes.DataLoss { // which says more than an unreachable node
				err = fmt.Errorf("node %s: %w", address, failure)
			}
		}
		if fresh {
			return f.on(ctx, c.Conn)
		}
		return err
	})
}

// onNode runs an export on another member. From the client's network, its address may lead to a different cluster.
func (c Cluster) onNode(ctx context.Context, address string, f export) error {
	conn, err := c.Dial(address)
	if err != nil {
		return err
	}
	defer conn.Close()
	call, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	node, err := granaryv1.NewClusterServiceClient(conn).Status(call, &granaryv1.StatusRequest{})
	if err != nil {
		return err
	}
	if node.GetClusterId() != c.id {
		return status.Errorf(codes.Unavailable, "it is not a member of cluster %s: check advertise.api", c.id)
	}
	return f.on(ctx, conn)
}

func tryElsewhere(err error) bool {
	code := status.Code(err)
	return rpcretry.Allowed(code) || code == codes.DataLoss && !isLost(err) || code == codes.Unimplemented
}

// isLost reports whether a node has established that no other one has a segment either.
func isLost(err error) bool {
	return slices.ContainsFunc(status.Convert(err).Details(), func(detail any) bool {
		info, _ := detail.(*errdetails.ErrorInfo)
		return info.GetReason() == "SEGMENT_LOST"
	})
}

// replicas returns the API addresses of a shard's nodes, the leader first, or none if they cannot be listed.
func (c Cluster) replicas(ctx context.Context, shard uint64) (addresses []string) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	api := granaryv1.NewClusterServiceClient(c.Conn)
	shards, _ := paging.Collect(func(token string) ([]*granaryv1.Shard, string, error) {
		page, err := api.ListShards(ctx, &granaryv1.ListShardsRequest{PageToken: token})
		return page.GetShards(), page.GetNextPageToken(), err
	})
	i := slices.IndexFunc(shards, func(s *granaryv1.Shard) bool { return s.GetId() == shard })
	if i < 0 {
		return nil
	}
	nodes, _ := api.ListNodes(ctx, &granaryv1.ListNodesRequest{})
	for _, n := range nodes.GetNodes() {
		switch {
		case n.GetStatus() == granaryv1.NodeStatus_NODE_STATUS_DOWN || len(nodes.GetNodes()) == 1:
		case n.GetId() == shards[i].GetLeader():
			addresses = slices.Insert(addresses, 0, n.GetApiAddress())
		case slices.ContainsFunc(shards[i].Replicas, func(r *granaryv1.Replica) bool { return r.GetNode() == n.GetId() }):
			addresses = append(addresses, n.GetApiAddress())
		}
	}
	return addresses
}

// receive calls fn with each remaining message of a stream.
func receive[T any](stream grpc.ServerStreamingClient[T], fn func(*T) error) error {
	for {
		m, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = fn(m)
		}
		if err != nil {
			return err
		}
	}
}

// segmentStream is an io.Reader that remembers why the node ended the stream.
type segmentStream struct {
	stream grpc.ServerStreamingClient[granaryv1.ExportSegmentResponse]
	rest   []byte
	err    error
}

func (s *segmentStream) Read(p []byte) (int, error) {
	for len(s.rest) == 0 {
		m, err := s.stream.Recv()
		if err != nil {
			if !errors.Is(err, io.EOF) {
				s.err = err
			}
			return 0, err
		}
		s.rest = m.GetData()
	}
	n := copy(p, s.rest)
	s.rest = s.rest[n:]
	return n, nil
}
