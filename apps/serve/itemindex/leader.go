package itemindex

import (
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/ranking"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// maxSkew keeps a list with a future time from emptying the windows for all other lists.
const maxSkew = time.Second

var itemsMethod = shardcall.NewPeek("granary.entity.v1/Items", serveItems)

func serveItems(p actors.Peeker, req *pb.ItemsRequest) (*pb.ItemsResponse, error) {
	extent, err := p.Extent()
	if err != nil {
		return nil, err
	}
	req.At = min(req.At, p.Now()+maxSkew.Microseconds())
	projector, err := projectorFor(p, req)
	if err != nil {
		return nil, err
	}
	index := projector.Projection.(*Index)
	index.advance(p.Now(), req.At)
	behind, err := projector.Refresh()
	if err != nil {
		return nil, err
	}
	res := index.Head(ranking.ItemQuery{Category: req.Category, Limit: int(req.Limit), Sample: req.Sample, Seed: req.Seed})
	res.Behind, res.Unreadable, res.LastHash = behind, projector.Unreadable() > 0, extent.LastHash
	return res, nil
}

// projectorFor starts to build the index if the leader lacks it.
func projectorFor(p actors.Peeker, req *pb.ItemsRequest) (*actors.Projector, error) {
	id := actors.ProjectionID{Name: req.Name, Version: xxhash.Sum64(req.Definition)}
	projector := p.Projector(id)
	if projector != nil {
		return projector, nil
	}
	index, err := New(req.Definition, req.At)
	if err != nil {
		return nil, actors.Fail(actors.LogicMissing, "the leader cannot build the index %s: %w", req.Name, err)
	}
	return p.Project(id, app.EntityKind, index.Prefix(), index)
}
