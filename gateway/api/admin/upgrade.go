package admin

import (
	"context"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/routing/answer"
	upgradev1 "github.com/granary-dev/granary/proto/granary/upgrade/v1"
)

// upgrader is implemented by a [Cluster] that can hold an upgrade.
type upgrader interface {
	HoldUpgrade(context.Context) (inactive []string, _ error)
	FinalizeUpgrade(context.Context) (activated []string, _ error)
}

var errNoUpgrades = &answer.Refusal{Code: codes.Unimplemented, Reason: answer.UnknownMethod,
	Message: "this gateway has no access to the cluster's versions"}

func (s *Service) holdUpgrade(ctx context.Context, _ *upgradev1.HoldUpgradeRequest,
) (*upgradev1.HoldUpgradeResponse, error) {
	c, ok := s.Cluster.(upgrader)
	if !ok {
		return nil, errNoUpgrades
	}
	inactive, err := c.HoldUpgrade(ctx)
	if err != nil {
		return nil, err
	}
	return &upgradev1.HoldUpgradeResponse{Inactive: inactive}, nil
}

func (s *Service) finalizeUpgrade(ctx context.Context, _ *upgradev1.FinalizeUpgradeRequest,
) (*upgradev1.FinalizeUpgradeResponse, error) {
	c, ok := s.Cluster.(upgrader)
	if !ok {
		return nil, errNoUpgrades
	}
	activated, err := c.FinalizeUpgrade(ctx)
	if err != nil {
		return nil, err
	}
	return &upgradev1.FinalizeUpgradeResponse{Activated: activated}, nil
}
