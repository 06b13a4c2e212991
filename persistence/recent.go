package persistence

import (
	"iter"

	"github.com/granary-dev/granary/internal/entry"
)

// Recent yields the records of applied entries, newest entry first, until it has read about the given number of
// records or bytes. A record is valid until the next one. The scan is a best effort: it ends at
// an unreadable entry, which is reported when a grain needs it.
func (x *Index) Recent(records, bytes int) iter.Seq[*entry.Record] {
	return func(yield func(*entry.Record) bool) {
		var r entry.Reader
		var rec entry.Record
		for index := x.at.lastData; index > x.floor.Index && records > 0 && bytes > 0; index = r.Header.Previous {
			_, data, err := x.Entry(index)
			if err != nil || r.Reset(data) != nil || r.Header.Previous >= index {
				return
			}
			// One large snapshot must not hide the turns before it.
			records, bytes = records-r.Count, bytes-min(len(data), 1<<20)
			for range r.Count {
				if _, err := r.Next(&rec); err != nil || !yield(&rec) {
					return
				}
			}
		}
	}
}
