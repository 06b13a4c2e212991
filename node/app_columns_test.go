package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/internal/version"
	"github.com/granary-dev/granary/persistence/archive/layout"
	"github.com/granary-dev/granary/persistence/retention"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	entityv1 "github.com/granary-dev/granary/proto/granary/entity/v1"
	"github.com/granary-dev/granary/test/testkit"
)

const selectPayments = "SELECT group_concat(id, ' ' ORDER BY id) FROM pay_payment_decisions"

// localCopies returns those of the first node. Each must have its segment.
func (c appCluster) localCopies() (copies []string) {
	c.t.Helper()
	var files []string
	c.must(filepath.WalkDir(c.dirs[0], func(path string, _ fs.DirEntry, _ error) error {
		files = append(files, path)
		return nil
	}))
	for _, path := range files {
		if !strings.HasSuffix(path, layout.ColumnsOf("")) {
			continue
		}
		copies = append(copies, path)
		if !slices.ContainsFunc(files, func(segment string) bool { return layout.ColumnsOf(segment) == path }) {
			c.t.Errorf("%s has outlived its segment", path)
		}
	}
	return copies
}

func (c appCluster) expectPayments(want string) {
	c.t.Helper()
	before := scan.ColumnRowsRead()
	c.expect(fmt.Sprint(c.selectTexts(selectPayments)), "["+want+"]")
	if scan.ColumnRowsRead() == before {
		c.t.Error("the query has read no columnar copy")
	}
}

func TestLocalCopiesFollowErasureAndExpiry(t *testing.T) {
	c := newDecidingCluster(t, nil)
	c.setPolicy(&retention.Policy{Kind: app.EntityKind, MaxAge: durationpb.New(10 * oneDay)})
	c.send("pay", appPayment(1, "ada", "s"), appPayment(2, "bob", "s"))
	c.compact()
	c.expectPayments("1 2")
	expectReplaced := func(before []string) {
		t.Helper()
		after := c.localCopies()
		if !slices.ContainsFunc(before, func(path string) bool { return !slices.Contains(after, path) }) {
			t.Errorf("all of %v remain", before)
		}
	}

	before := c.localCopies()
	c.must(errorOf(c.api().DeleteEntity(t.Context(), &appv1.DeleteEntityRequest{App: "pay", Entity: "card", Key: "bob"})))
	c.expect(fmt.Sprint(c.selectTexts(selectPayments)), "[1]") // a copy is not read until its redactions are carried out
	c.compact()
	c.expectPayments("1")
	expectReplaced(before)

	c.pass(8 * oneDay)
	c.send("pay", appPayment(3, "ada", "s"))
	c.compact()
	c.restartAfter(0)
	c.expectPayments("1 3")
	before = c.localCopies()
	c.pass(4 * oneDay)
	c.compact()
	c.expectPayments("3")
	expectReplaced(before)
	c.stopAndVerify()
}

func TestCopiesWaitForDiskSpace(t *testing.T) {
	disk := &volume{FS: vfs.Default}
	c := newDecidingCluster(t, func(o *ProcessOptions) {
		disk.dir, o.FS, o.ReserveBytes = o.DataDir, disk, volumeReserve
	})
	c.send("pay", appPayment(1, "ada", "s"), appPayment(2, "bob", "s"))
	disk.size.Store(disk.used() + volumeReserve*3/4)
	c.await("the disk is full", func(n *Node) bool { return n.store.Full() })
	c.compact()
	if copies := c.localCopies(); len(copies) > 0 {
		t.Errorf("the full disk has %v", copies)
	}
	c.expect(fmt.Sprint(c.selectTexts(selectPayments)), "[1 2]")

	disk.size.Store(0)
	c.await("all copies are written", func(n *Node) bool { return n.engine.Archiver.NodeStorage().PendingColumns == 0 })
	c.expectPayments("1 2")
}

func TestBacktestRunsOnOtherLeaders(t *testing.T) {
	c := newAppCluster(t, 3, nil)
	source := strings.NewReplacer("models: {own: {learn: fraud}}", "", "> 100", "> 2").Replace(decidingSource)
	c.applySource("pay", source)
	var payments []string
	for i := range 60 {
		payments = append(payments, appPayment(i, fmt.Sprint(i%12), "s"))
	}
	c.send("pay", payments...)
	c.label("0", "13", "26", "59")
	c.compact()
	const name = "granary.entity.v1/Backtest"
	request := &appv1.BacktestAppRequest{Source: strings.Replace(source, "> 2", "> 0", 1)}
	backtest := func() (report *appv1.BacktestReport) {
		c.retry(codes.OK, func() error {
			stream, err := appv1.NewBacktestServiceClient(c.conn).BacktestApp(t.Context(), request)
			for err == nil {
				var res *appv1.BacktestAppResponse
				res, err = stream.Recv()
				if res.GetReport() != nil {
					report = res.Report
				}
			}
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		})
		return report
	}
	tasks := func(i int) shardcall.Tasks { return c.procs[i].node.admin.(shardcall.Tasks) }
	testkit.Eventually(t, "a shard on another node", func() bool {
		return tasks(0).OtherLeader(1)+tasks(0).OtherLeader(2) != 0
	})
	spread := backtest()
	if got := spread.Rules[0].Tested; got.Events != 48 || got.Positive != 3 {
		t.Fatalf("got %v", spread)
	}
	share := &entityv1.BacktestTask{Request: request, Release: version.Number(), Hashes: []uint64{0, math.MaxUint64}}
	a, err := c.service().Registry.Read(t.Context(), "pay")
	c.must(err)
	share.Revision = a.State.Revision
	task, err := share.MarshalVT()
	c.must(err)
	var read uint64
	other := max(tasks(0).OtherLeader(1), tasks(0).OtherLeader(2))
	c.must(tasks(0).RunTask(t.Context(), other, name, task, func(data []byte) error {
		result := &entityv1.BacktestPart{}
		err := result.UnmarshalVT(data)
		read += result.Read
		return err
	}))
	if read < 60 {
		t.Errorf("the other node has read %d events", read)
	}

	var failures atomic.Int32
	for i := range c.procs {
		tasks(i).HandleTask(name, func(context.Context, []byte, func([]byte) error) error {
			failures.Add(1)
			return errors.New("out of order")
		})
	}
	c.expect(backtest().String(), spread.String())
	if failures.Load() == 0 {
		t.Error("no other node was asked")
	}
}
