// Package history serves the RPCs that read whole journals: backup, replay and the rebuild of a kind.
package history

import (
	"context"
	"runtime"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/cluster/telemetry/overview"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/internal/clusterversion"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

var adminBackup = api.Access{Action: auth.Admin}

// Exporter is gateway.Exporter.
type Exporter interface {
	// ClusterID is that of the store on a standalone node.
	ClusterID() string
	Kinds() []*v1.RecordedKind
	Checkpoint(ctx context.Context, req *v1.ExportCheckpointRequest, send func(any) error) error
	Journal(ctx context.Context, req *v1.ExportJournalRequest, send func(any) error) error
	Segment(ctx context.Context, req *v1.ExportSegmentRequest, send func(any) error) error
}

// Service serves BackupService and ReplayService.
type Service struct {
	Intake   *intake.Intake
	Shards   shardcall.Caller
	Exporter Exporter // may be nil
	Now      func() time.Time
	// Cluster may be nil.
	Cluster interface{ View() *overview.View }
}

// Methods implements [api.Service].
func (s *Service) Methods() []api.Method {
	return []api.Method{
		api.Unary(v1.ReplayService_ListRanges_FullMethodName, "ListRanges", s.listRanges).Needs(api.ReadKind),
		api.Unary(v1.ReplayService_ReadRecords_FullMethodName, "ReadRecords", s.readRecords).Needs(api.ReadKind),
		api.Unary(v1.ReplayService_ReadStates_FullMethodName, "ReadStates", s.readStates).Needs(api.ReadKind),

		api.Unary(v1.BackupService_ListJournals_FullMethodName, "ListJournals", s.listJournals).Needs(adminBackup),
		export(s, v1.BackupService_ExportCheckpoint_FullMethodName, "ExportCheckpoint", Exporter.Checkpoint),
		export(s, v1.BackupService_ExportJournal_FullMethodName, "ExportJournal", Exporter.Journal),
		export(s, v1.BackupService_ExportSegment_FullMethodName, "ExportSegment", Exporter.Segment),
	}
}

func noExporter() error {
	return &answer.Refusal{Code: codes.FailedPrecondition, Reason: answer.UnknownMethod,
		Message: "this gateway has no store to back up"}
}

// listJournals is BackupService.ListJournals.
func (s *Service) listJournals(ctx context.Context, req *v1.ListJournalsRequest) (*v1.ListJournalsResponse, error) {
	if s.Exporter == nil {
		return nil, noExporter()
	}
	out := &v1.ListJournalsResponse{ClusterId: s.Exporter.ClusterID(), Goarch: runtime.GOARCH,
		Time: timestamppb.New(s.Now())}
	for part, err := range journalEnds.OnAll(ctx, s.Shards, s.Shards.Table(), req) {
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
	out.Kinds = s.Exporter.Kinds()
	out.Version = s.backupVersion() // after the ends, so that it covers their records
	return out, nil
}

// backupVersion follows the active version, so that the previous release can restore a backup of a held upgrade.
func (s *Service) backupVersion() uint32 {
	if s.Cluster == nil {
		return clusterversion.Latest
	}
	return s.Cluster.View().ClusterVersion
}

func journalOf(s *actors.Shard, _ *v1.ListJournalsRequest) (*v1.ListJournalsResponse, error) {
	end := s.JournalEnd()
	return &v1.ListJournalsResponse{Journals: []*v1.Journal{{
		Shard: end.Shard, Index: end.Index, Time: timestamppb.New(time.UnixMicro(end.Time)),
		Parent: end.Parent, SplitIndex: end.SplitIndex, NewestChild: end.NewestChild}}}, nil
}

// export declares a stream of BackupService.
func export[Req any](
	s *Service, path, name string, f func(Exporter, context.Context, *Req, func(any) error) error,
) api.Method {
	return api.ServerStream(path, name, func(req *Req, srv grpc.ServerStream) error {
		if s.Exporter == nil {
			return noExporter()
		}
		return f(s.Exporter, srv.Context(), req, srv.SendMsg)
	}).Needs(adminBackup)
}

var journalEnds = shardcall.NewRead(v1.BackupService_ListJournals_FullMethodName, shardcall.Status, journalOf)
