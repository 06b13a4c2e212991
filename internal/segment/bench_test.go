package segment

import (
	"flag"
	"io"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/internal/archive"
)

var benchFile = flag.String("segment", "", "a segment of any format with card transactions, for BenchmarkSegment")

// BenchmarkSegment writes and reads the entries of a real segment. A transaction is a record of an account.
func BenchmarkSegment(b *testing.B) {
	if *benchFile == "" {
		b.Skip("needs -segment")
	}
	original := openFile(b, *benchFile)
	entries, charges := must(readAll(b, original.store, original.info, nil)), 0
	for _, e := range entries {
		for _, r := range records(e) {
			charges += int(bit(r.Kind == "account" && r.Type.Numbered(), 1))
		}
	}
	data, info := build(b, defaultBlockBytes, entries)
	store := archive.NewDir(vfs.Default, b.TempDir())
	must(0, archive.PutBytes(b.Context(), store, info.Name, data))
	run := func(name string, size int64, do func()) {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				do()
			}
			b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N*charges), "µs/transaction")
			b.ReportMetric(float64(size)/float64(charges), "bytes/transaction")
		})
	}
	read := func(store archive.Store, info Info, s Selection) func() {
		return func() {
			r := must(Open(b.Context(), store, info, nil))
			for n := range r.blocks {
				must(r.ReadBlock(b.Context(), n, s))
			}
		}
	}
	run("read/original", original.info.Size, read(original.store, original.info, Selection{}))
	run("read/all", info.Size, read(store, info, Selection{}))
	run("read/accounts", info.Size, read(store, info, Selection{Kind: "account", NoSnapshots: true}))
	run("write", info.Size, func() {
		w := NewWriter(io.Discard)
		for _, e := range entries {
			must(0, w.Add(e))
		}
		must(w.Finish(info.Name))
	})
}
