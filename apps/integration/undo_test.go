package integration

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/persistence/retention"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testdisk"
)

// newWrongImport returns one node with ten live payments, and with an import that has the id "wrong".
func newWrongImport(t *testing.T, tune func(*node.ProcessOptions)) (m *mistakes, file []*modelPayment) {
	m = &mistakes{cluster: newCluster(t, 1, tune), random: rand.New(rand.NewPCG(1, 1)), clock: 1_700_000_000}
	m.ApplySource("pay", mistakesSource)
	m.sent, file = m.newPayments(10), m.newPayments(20)
	m.deliver("", 1, m.sent...)
	m.deliver("wrong", 100, file...)
	return m, file
}

func TestUndoThroughAFullDiskAndSplits(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		disk := &testdisk.Volume{FS: vfs.Default}
		m, file := newWrongImport(t, onVolume(disk))
		disk.Size.Store(disk.Used() + testdisk.Reserve*3/4)
		m.awaitDiskFull(true)
		_, err := m.Services().Retractions.UndoImport(t.Context(), &appv1.UndoImportRequest{App: "pay", ImportId: "wrong"})
		if err == nil || answer.Of(err).Reason != answer.DiskFull {
			t.Errorf("got %v, want %s", err, answer.DiskFull)
		}
		disk.Size.Store(0)
		m.awaitDiskFull(false)

		m.Split(1)
		token := m.undoPage("wrong", "")
		m.Split(2)
		m.Split(3)
		for token != "" {
			token = m.undoPage("wrong", token)
		}
		m.check("after the undo")

		m.deliver("right", 1, file...)
		m.sent = append(m.sent, file...)
		m.check("after the second import")
		m.stopAndVerify()
	})
}

func TestUndoReportsExpiredHistory(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		m, file := newWrongImport(t, nil)
		m.SetPolicy(&retention.Policy{Kind: app.EntityKind, MaxAge: durationpb.New(oneDay)})
		m.compact()
		m.pass(3 * oneDay)
		m.deliver("", 1, m.newPayments(20)...)
		m.compact()

		res, err := m.Services().Retractions.UndoImport(t.Context(), &appv1.UndoImportRequest{App: "pay", ImportId: "wrong"})
		m.Must(err)
		m.Expect(fmt.Sprint(res.HistoryExpired, res.Retracted), "true 0")
		_, err = m.Services().Retractions.RetractEvents(t.Context(),
			&appv1.RetractEventsRequest{App: "pay", Event: "payment", Ids: []string{file[0].id}})
		if err == nil || answer.Of(err).Reason != answer.HistoryExpired {
			t.Errorf("got %v, want %s", err, answer.HistoryExpired)
		}
		m.Expect(fmt.Sprint(m.count("pay", "card", "0", "1", "2", "3")), "50")
	})
}
