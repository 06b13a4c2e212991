package admin

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/routing/answer"
	pb "github.com/granary-dev/granary/proto/granary/operations/v1"
)

// operator is implemented by a [Cluster] that serves OperationsService.
type operator interface {
	Cordon(ctx context.Context, name string, cordoned bool) (node uint64, changed bool, _ error)
	SetLeaderZones(ctx context.Context, zones []string) error
	RecordBackup(ctx context.Context, at time.Time) error
}

var errNoOperations = &answer.Refusal{Code: codes.Unimplemented, Reason: answer.UnknownMethod,
	Message: "this gateway has no access to the cluster's settings"}

func (s *Service) cordonNode(ctx context.Context, req *pb.CordonNodeRequest) (*pb.CordonNodeResponse, error) {
	c, ok := s.Cluster.(operator)
	if !ok {
		return nil, errNoOperations
	}
	if req.GetNode() == "" {
		return nil, answer.Invalid(answer.UnknownNode, "node", "a node id or name is required")
	}
	node, changed, err := c.Cordon(ctx, req.GetNode(), !req.GetUncordon())
	if err != nil {
		return nil, err
	}
	v := s.Cluster.View()
	_, leaders := v.Holds(node)
	out := &pb.CordonNodeResponse{Node: node, Changed: changed, Leaders: uint32(leaders)}
	if !req.GetUncordon() {
		out.LeadersWithoutSuccessor = uint32(v.WithoutSuccessor(node))
	}
	for _, n := range v.Nodes {
		if n.ID == node {
			out.Name = n.Name
		}
	}
	return out, nil
}

func (s *Service) setLeaderZones(ctx context.Context, req *pb.SetLeaderZonesRequest,
) (*pb.SetLeaderZonesResponse, error) {
	c, ok := s.Cluster.(operator)
	if !ok {
		return nil, errNoOperations
	}
	known := s.Cluster.View().Zones()
	for _, zone := range req.GetZones() {
		if !slices.Contains(known, zone) {
			return nil, answer.Invalid(answer.MalformedRequest, "zones", "no node is in zone %q; the nodes' zones are: %s",
				answer.Text(zone, 64), cmp.Or(strings.Join(known, ", "), "none (set node.zone)"))
		}
	}
	zones := slices.Compact(slices.Sorted(slices.Values(req.GetZones())))
	err := c.SetLeaderZones(ctx, zones)
	if err != nil {
		return nil, err
	}
	return &pb.SetLeaderZonesResponse{Zones: zones}, nil
}

func (s *Service) recordBackup(ctx context.Context, req *pb.RecordBackupRequest) (*pb.RecordBackupResponse, error) {
	c, ok := s.Cluster.(operator)
	if !ok {
		return nil, errNoOperations
	}
	if !req.GetTime().IsValid() || req.GetTime().GetSeconds() <= 0 {
		return nil, answer.Invalid(answer.MalformedRequest, "time", "the time of the backup is required")
	}
	err := c.RecordBackup(ctx, req.GetTime().AsTime())
	if err != nil {
		return nil, err
	}
	return &pb.RecordBackupResponse{}, nil
}
