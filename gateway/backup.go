package gateway

import (
	"context"
	"runtime"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/internal/base/clusterversion"
	"github.com/granary-dev/granary/internal/cluster/shardcall"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Exporter reads this node's replicas for BackupService. Each method passes its responses to send.
type Exporter interface {
	// ClusterID is that of the store on a standalone node.
	ClusterID() string
	Checkpoint(ctx context.Context, req *v1.ExportCheckpointRequest, send func(any) error) error
	Journal(ctx context.Context, req *v1.ExportJournalRequest, send func(any) error) error
	Segment(ctx context.Context, req *v1.ExportSegmentRequest, send func(any) error) error
}

// SetExporter enables BackupService. Call it before [Gateway.Attach].
func (g *Gateway) SetExporter(e Exporter) { g.exporter = e }

func noExporter() error {
	return &answer.Refusal{Code: codes.FailedPrecondition, Reason: answer.UnknownMethod,
		Message: "this gateway has no store to back up"}
}

// listJournals is BackupService.ListJournals.
func (g *Gateway) listJournals(ctx context.Context, req *v1.ListJournalsRequest) (*v1.ListJournalsResponse, error) {
	if g.exporter == nil {
		return nil, noExporter()
	}
	out := &v1.ListJournalsResponse{ClusterId: g.exporter.ClusterID(), Goarch: runtime.GOARCH,
		Version: clusterversion.Latest, Time: timestamppb.New(g.opts.Now())}
	for part, err := range journalEnds.OnAll(ctx, g.shards, g.router.Table(), req) {
		if err != nil {
			return nil, err
		}
		out.Journals = append(out.Journals, part.GetJournals()...)
	}
	for _, j := range out.Journals {
		if j.GetNewestChild() > uint64(len(out.Journals)) {
			return nil, answer.Outcome(actors.Moved, "this node has not learned of a split yet")
		}
	}
	return out, nil
}

func journalOf(s *actors.Shard, _ *v1.ListJournalsRequest) (*v1.ListJournalsResponse, error) {
	end := s.JournalEnd()
	return &v1.ListJournalsResponse{Journals: []*v1.Journal{{
		Shard: end.Shard, Index: end.Index, Time: timestamppb.New(time.UnixMicro(end.Time)),
		Parent: end.Parent, SplitIndex: end.SplitIndex, NewestChild: end.NewestChild}}}, nil
}

// export declares a stream of BackupService.
func export[Req any](route, name string, f func(Exporter, context.Context, *Req, func(any) error) error) method {
	return serverStream(route, name, func(g *Gateway, req *Req, s grpc.ServerStream) error {
		if g.exporter == nil {
			return noExporter()
		}
		err := f(g.exporter, s.Context(), req, s.SendMsg)
		g.endpoints[route].audit(s.Context(), &request[Req]{msg: req}, nil, err)
		return err
	})
}

var journalEnds = shardcall.NewRead(v1.BackupService_ListJournals_FullMethodName, shardcall.Status, journalOf)
