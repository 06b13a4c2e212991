package importlog

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/granary-dev/granary/grains/grainstest"
	importlogv1 "github.com/granary-dev/granary/proto/granary/importlog/v1"
)

func TestKind(t *testing.T) {
	hashes := rapid.SliceOfN(rapid.Int64(), 0, 2)
	grainstest.Check(t, grainstest.Suite{Kind: Kind.MustDefine(), Generate: func(t *rapid.T) []grainstest.Event {
		started := &importlogv1.Started{Identities: hashes.Draw(t, "identities"), Contents: hashes.Draw(t, "contents")}
		finished := &importlogv1.Finished{Refused: rapid.SliceOfN(rapid.Uint32Max(2), 0, 3).Draw(t, "refused")}
		progressed := &importlogv1.Progressed{Files: []*importlogv1.File{{Name: "a", Published: 1}},
			Finished: rapid.Bool().Draw(t, "finished")}
		undo := &importlogv1.Undo{Finished: rapid.Bool().Draw(t, "undone")}
		return []grainstest.Event{{Message: finished}, {Message: started}, {Message: finished}, {Message: started},
			{Message: undo}, {Message: progressed}, {Message: progressed}, {Message: undo}, {Message: progressed}}
	}})
}
