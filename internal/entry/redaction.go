package entry

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// ExtensionRedacted marks a record that a redaction has replaced, or a turn that may depend on one. It has no data.
const ExtensionRedacted = 22

// Placed is a record with the index of its entry.
type Placed struct {
	Index uint64
	Record
}

// DroppedEffect returns the placeholder that keeps the numbering of the effects after a removed one.
func DroppedEffect() Effect { return Effect{Type: Publish} }

// Dropped reports whether an effect is a [DroppedEffect].
func (e *Effect) Dropped() bool { return e.Type == Publish && e.Stream == "" }

// MarkRedacted adds [ExtensionRedacted], and removes the state digest. It reports whether the record has changed.
func (rec *Record) MarkRedacted() bool {
	if rec.Has(ExtensionRedacted) {
		return false
	}
	isDigest := func(x Extension) bool { return x.ID == ExtensionStateDigest }
	rec.Extensions = append(slices.DeleteFunc(slices.Clone(rec.Extensions), isDigest), Extension{ID: ExtensionRedacted})
	return true
}

// AppendPlaced appends the payload of a [Redaction] with some replacements.
func AppendPlaced(dst []byte, records []Placed) []byte {
	var b Builder
	var excerpt []byte
	dst = binary.AppendUvarint(dst, uint64(len(records)))
	for i := range records {
		excerpt = b.AppendExcerpt(excerpt[:0], records[i].Index, records[i].Record)
		dst = appendBytes(dst, excerpt)
	}
	return dst
}

// ReadPlaced reverses [AppendPlaced]. The records alias the data.
func ReadPlaced(data []byte) ([]Placed, error) {
	d := decoder{buf: data}
	var records []Placed
	for range d.count(1) {
		p, err := ReadExcerpt(d.bytes())
		if err != nil {
			return nil, err
		}
		records = append(records, p)
	}
	if d.bad || len(d.buf) > 0 {
		return nil, fmt.Errorf("redaction: %w", ErrCorrupt)
	}
	return records, nil
}

// ReadExcerpt returns the first record of an excerpt, which it aliases.
func ReadExcerpt(data []byte) (p Placed, _ error) {
	d, err := OpenExcerpt(data)
	if err != nil {
		return p, err
	}
	r := d.All()
	p.Index = r.Header.Index
	_, err = r.Next(&p.Record)
	return p, err
}
