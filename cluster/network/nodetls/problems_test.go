package nodetls

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/internal/certs"
	"github.com/granary-dev/granary/internal/problem"
	"github.com/granary-dev/granary/test/testkit"
)

func reported(s *Store, board *problem.Board, now time.Time) string {
	s.Report(board, 1, now)
	var all []string
	for _, p := range board.List() {
		all = append(all, strings.TrimPrefix(p.Condition, "certificate_")+"/"+p.Subject)
	}
	return strings.Join(all, " ")
}

func TestExpiryIsReported(t *testing.T) {
	s, board := newStore(t), &problem.Board{}
	node, ca := s.current.Load().Pair.Leaf.NotAfter, s.current.Load().CA.NotAfter
	for _, step := range []struct {
		now  time.Time
		want string
	}{
		{node.Add(-time.Minute), "expiring/node"},
		{node.Add(time.Second), "expired/node"},
		{ca.Add(-2 * maxNotice), "expired/node"},
		{ca.Add(-maxNotice / 2), "expired/node expiring/ca"},
		{ca.Add(time.Second), "expired/ca expired/node"},
		{node.Add(-time.Hour), ""},
	} {
		if got := reported(s, board, step.now); got != step.want {
			t.Errorf("at %v: got %q, want %q", step.now, got, step.want)
		}
	}
}

func TestFilesThatWouldNotLoadAreReported(t *testing.T) {
	s, board := newStore(t), &problem.Board{}
	go s.Watch(t.Context())
	key := filepath.Join(s.dir, certs.NodeKey)
	check(os.Rename(key, key+".moved"))
	testkit.Eventually(t, "the problem", func() bool { return reported(s, board, time.Now()) == "unusable/" })
	check(os.Rename(key+".moved", key))
	testkit.Eventually(t, "no problem", func() bool { return reported(s, board, time.Now()) == "" })
}
