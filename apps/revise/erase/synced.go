package erase

import (
	"context"
	"maps"
	"math"
	"slices"

	"github.com/granary-dev/granary/grains/app"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// logForCopies tells synced copies what to remove from the rows and values that only they still have. It precedes the
// markers of the deleted keys, which make the next run look for it.
func (s *survey) logForCopies(ctx context.Context) error {
	var hashes []uint64
	for _, text := range s.scope.Texts {
		hashes = append(hashes, app.ErasedTextHash(text))
	}
	for _, owner := range s.keptGrains() {
		for _, seq := range slices.Sorted(maps.Keys(s.found[owner])) {
			hashes = append(hashes, app.ErasedEventHash(owner, seq))
		}
	}
	for part := range slices.Chunk(hashes, scopeBytes/8) {
		grain := app.DeletionsKind + "/" + app.ErasedCopiesKey(s.name)
		if _, err := s.Grains.CommitToAll(ctx, &pb.KeptEvents{Hashes: part}, grain); err != nil {
			return err
		}
	}
	return nil
}

// markPerson lets synced copies remove the expired events that name a person, whoever owned them.
func (s *survey) markPerson(ctx context.Context) error {
	if !s.isPerson {
		return nil
	}
	const finished = math.MaxUint64 // a marker without a seq would start a deletion
	marker := &pb.Deletion{Hash: app.KeyHash(app.PersonKey(s.key)), Seq: finished}
	_, err := s.Grains.CommitToAll(ctx, marker, app.DeletionsKind+"/"+s.name)
	return err
}
