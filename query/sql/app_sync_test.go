package sql

import (
	"testing"

	"github.com/granary-dev/granary/cluster/history/scan"
)

func FuzzRowID(f *testing.F) {
	f.Add(int64(17), uint64(3), "card/a é/%2F?\xff")
	f.Fuzz(func(t *testing.T, time int64, seq uint64, owner string) {
		parseRowID("shop", owner) // must not panic
		id, _ := rowIDColumn.get(&scan.Row{Key: []byte("shop/" + owner), Seq: seq, Time: time}, new([]byte))
		row, ok := parseRowID("shop", string(id.bytes))
		if !ok || row.time != time || row.Seq != seq || row.Owner != "shop/"+owner {
			t.Errorf("%q was parsed as %+v", id.bytes, row)
		}
	})
}
