package registry

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

// rollbackMessage marks the rollbacks that were stored without Restores, before the upgrade to 0.9.0 was complete.
const rollbackMessage = "Roll back to version %d"

// Earlier returns the stored version that a rollback restores. It is not parsed again, so it keeps its meaning.
func (r *Registry) Earlier(ctx context.Context, req *appv1.ApplyAppRequest) (*File, error) {
	v, err := r.rollbackTarget(ctx, req)
	if err != nil {
		return nil, err
	}
	f := &File{Source: v.Source, Spec: v.Spec, Restores: v.Number, Message: req.Message,
		Models: map[string]*treesv1.Ensemble{}}
	for _, ranking := range f.Spec.Rank {
		ranking.Allocation = nil // it continues that of the active version
	}
	err = r.AddModels(ctx, f, f.Spec)
	if err == nil && slices.Contains(slices.Collect(maps.Values(f.Models)), nil) {
		err = answer.InvalidCode(codes.NotFound, UnknownVersion, "version", "an imported model of version %d is no longer "+
			"stored; apply its files again", v.Number)
	}
	return f, err
}

func (r *Registry) rollbackTarget(ctx context.Context, req *appv1.ApplyAppRequest) (*appv1.AppVersion, error) {
	switch {
	case req.Source != "":
		return nil, answer.Invalid(answer.MalformedRequest, "source", "a rollback takes no file; leave it out")
	case req.RollbackVersion != 0:
		return r.Version(ctx, req.RollbackApp, req.RollbackVersion)
	case req.ExpectedVersion == nil:
		return nil, answer.Invalid(answer.MalformedRequest, "expected_version", "give the version to take back, or "+
			"rollback_version; otherwise a retry would go further back")
	}
	a, err := r.LoadFresh(ctx, req.RollbackApp)
	if err != nil {
		return nil, err
	}
	current, err := r.Version(ctx, req.RollbackApp, *req.ExpectedVersion)
	if err != nil {
		return nil, err
	}
	for _, number := range notTakenBack(a.State.History, current.Number) {
		v, err := r.Version(ctx, req.RollbackApp, number)
		if err != nil || !sameFiles(v, current) {
			return v, err
		}
	}
	return nil, answer.InvalidCode(codes.NotFound, UnknownVersion, "version", "%s has no earlier version that differs "+
		"and was not taken back; name the version to restore", req.RollbackApp)
}

// notTakenBack returns the versions up to one that no rollback among them has skipped, newest first.
func notTakenBack(history []*pb.Applied, newest uint32) (numbers []uint32) {
	limit := newest
	for _, v := range slices.Backward(history) {
		if v.Number > newest {
			continue
		}
		if v.Number <= limit {
			numbers = append(numbers, v.Number)
		}
		if restored := restoredBy(v); restored != 0 {
			limit = min(limit, restored)
		}
	}
	return numbers
}

// restoredBy returns the version that a rollback has restored, or 0. The entry may be nil.
func restoredBy(v *pb.Applied) uint32 {
	restored := v.GetRestores()
	if restored == 0 {
		_, _ = fmt.Sscanf(v.GetMessage(), rollbackMessage, &restored) // any other message leaves 0
	}
	return restored
}

// sameFiles reports whether two versions were read from the same files with the same meaning, as after a rebuild.
func sameFiles(a, b *appv1.AppVersion) bool {
	sameDigest := func(a, b *appv1.ModelSpec) bool { return a.Digest == b.Digest }
	return a.Source == b.Source && a.Spec.Edition == b.Spec.Edition && a.Spec.Defaults == b.Spec.Defaults &&
		maps.Equal(spec.ScriptsOf(a.Spec), spec.ScriptsOf(b.Spec)) &&
		slices.EqualFunc(a.Spec.Models, b.Spec.Models, sameDigest)
}
