package apps_test

import (
	"fmt"
	"testing"

	"github.com/granary-dev/granary/apps/registry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func numberedFile(n int) string {
	return fmt.Sprint("{app: a, events: {e: {fields: {k: int}}}, entities: {k: {key: k, features: {n: {count: e}}}}} #", n)
}

// rollBack takes back a version, or restores one that is not 0. It returns the restored version, or 0 if it is refused.
func (r *rig) rollBack(from, to uint32) uint32 {
	r.t.Helper()
	file, err := r.Registry.Earlier(r.t.Context(),
		&appv1.ApplyAppRequest{RollbackApp: "a", RollbackVersion: to, ExpectedVersion: &from, Message: "why"})
	if err != nil {
		return 0
	}
	file.Replaces, file.Unconfirmed = &from, true
	res, err := r.Registry.Apply(r.t.Context(), file, false, "")
	r.must(err)
	return res.Restores
}

// rollBackByMessage is [rig.rollBack] as a node did it during the upgrade to 0.9.0, when it could not store Restores.
func (r *rig) rollBackByMessage(from, to uint32) uint32 {
	r.t.Helper()
	file, err := r.Registry.Earlier(r.t.Context(),
		&appv1.ApplyAppRequest{RollbackApp: "a", RollbackVersion: to, ExpectedVersion: &from})
	if err != nil {
		return 0
	}
	restored := file.Restores
	file.Replaces, file.Restores, file.Message = &from, 0, fmt.Sprintf("Roll back to version %d: why", restored)
	_, err = r.Registry.Apply(r.t.Context(), file, false, "")
	r.must(err)
	return restored
}

func TestRollbacksGoFurtherBack(t *testing.T) {
	for _, held := range []bool{false, true} {
		runInBubble(t, fmt.Sprint("held=", held), func(t *testing.T) {
			r := newRig(t, 1, numberedFile(1))
			rollBack := r.rollBack
			if held {
				rollBack = r.rollBackByMessage
			}
			want := func(from, to, restored uint32) {
				t.Helper()
				if got := rollBack(from, to); got != restored {
					t.Fatalf("a rollback of version %d restores %d, want %d", from, got, restored)
				}
			}
			r.apply(numberedFile(2))
			r.apply(numberedFile(3))
			want(3, 0, 2)
			want(3, 0, 2) // a retry
			r.apply(numberedFile(5))
			want(5, 0, 4)
			want(6, 0, 1)
			want(7, 0, 0)
			want(7, 3, 3)
			_, err := r.Registry.Rebuild(t.Context(), "a", &pb.AppRebuild{}, "")
			r.must(err)
			want(9, 0, 1)
			if last := r.app().State.History[9]; (last.Restores == 0) != held {
				t.Errorf("the history has %v", last)
			}
		})
	}
}

func TestRollbackKeepsTheMeaningOfItsVersion(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, numberedFile(1))
		applyAsReleased := func(source string) {
			file, err := r.Registry.Parse(t.Context(), numberedFile(1), nil, registry.Anyone)
			r.must(err)
			file.Source, file.Spec.Edition, file.Spec.Defaults = source, 1, 0
			_, err = r.Registry.Apply(t.Context(), file, false, "")
			r.must(err)
		}
		applyAsReleased("a text that no longer parses")
		applyAsReleased(numberedFile(1))
		r.apply(numberedFile(1))
		if v := r.app().Active; v.Number != 4 || v.Spec.Defaults == 0 {
			t.Fatalf("the same text with new defaults gave %v", v.Version)
		}
		for from := uint32(4); from <= 5; from++ {
			restored := r.rollBack(from, 0)
			if s := r.app().Active.Spec; restored != 7-from || s.Edition != 1 || s.Defaults != 0 {
				t.Errorf("a rollback of version %d restores %d as %v", from, restored, s)
			}
		}
	})
}
