package apps_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/history/search"
	"github.com/granary-dev/granary/node"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

// These tests are not parallel, because the counts are those of the process.

func TestErasureReadsTheHistoryOnce(t *testing.T) {
	inSerialBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, devices)
		for round := range 3 {
			r.send(deviceSale(9000+round, 50+round, "lovelace", "laptop"), deviceSale(10+round, round, "bob", "laptop"))
			var others []string
			for i := range 400 {
				others = append(others, deviceSale(1000*(round+1)+i, round, fmt.Sprint("c", i), fmt.Sprint("d", i)))
			}
			r.send(others...)
		}
		start := search.BytesRead()
		r.wantGone("nobody")
		history := search.BytesRead() - start
		_, err := r.Erase.DeleteEntity(t.Context(),
			&appv1.DeleteEntityRequest{App: "a", Entity: "card", Key: "lovelace", WithOwners: true})
		r.must(err)
		read := search.BytesRead() - start - history
		if read > history*3/2 {
			t.Errorf("the erasure has searched %d bytes of a history of %d", read, history)
		}
		r.wantGone("lovelace")
	})
}

func TestColumnarCopiesOutlastRedactionsOfOtherRecords(t *testing.T) {
	inSerialBubble(t, func(t *testing.T) {
		r := &rig{t: t, sleeps: true}
		o := node.Options{Catalog: testapp.Catalog(), Shards: 1, Now: r.Now}
		o.Archive.SealBytes, o.Archive.SealAge, o.Archive.MergeSpan = 1<<20, time.Second, time.Microsecond
		r.node = testnode.Start(t, o)
		r.Services = apps.New(o.Catalog, r.node.Router(), r)
		r.apply(devices)
		sealAndErase := func(key, entity string, withOwners bool, sales ...string) {
			r.send(sales...)
			r.querier().awaitSealed()
			time.Sleep(time.Minute) // for the copies
			res, err := r.Erase.DeleteEntity(t.Context(),
				&appv1.DeleteEntityRequest{App: "a", Entity: entity, Key: key, WithOwners: withOwners})
			if err != nil || res.Records == 0 {
				t.Fatalf("the deletion of %s gives %v, %v", key, res, err)
			}
		}
		sealAndErase("lovelace", "card", false, deviceSale(1, 1, "lovelace", "laptop"))
		sealAndErase("babbage", "card", false, deviceSale(2, 2, "bob", "laptop"), deviceSale(3, 3, "babbage", "laptop"))
		const query = "SELECT card, device FROM a_sale ORDER BY id"
		before := scan.ColumnRowsRead()
		r.wantRows(query, "('bob', 'laptop')")
		rows := scan.ColumnRowsRead() - before
		if rows != 3 {
			t.Errorf("the query has read %d rows of columnar copies, want 3", rows)
		}

		sealAndErase("stolen", "device", false, deviceSale(4, 4, "bob", "stolen"))
		r.wantRows(query, "('bob', 'laptop'), ('bob', NULL)")
		sealAndErase("borrowed", "device", true, deviceSale(5, 5, "bob", "borrowed"))
		r.wantRows(query, "('bob', 'laptop'), ('bob', NULL)")
	})
}
