package entry

import (
	"encoding/binary"
	"fmt"
)

// Division is what a split says: from here on the grains of a shard's upper half are those of another shard. It is the
// payload of the record.
type Division struct {
	// Shard that gets the grains whose hashes are from Middle on.
	Shard uint64
	// First and Last hash of the shard that is split, and Middle between them.
	First, Middle, Last uint64
}

// Append appends the payload to dst.
func (d Division) Append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, d.Shard)
	for _, hash := range [...]uint64{d.First, d.Middle, d.Last} {
		dst = binary.LittleEndian.AppendUint64(dst, hash)
	}
	return dst
}

// ReadDivision reads the payload of a split.
func ReadDivision(payload []byte) (Division, error) {
	r := decoder{buf: payload}
	d := Division{Shard: r.uv(), First: r.fixed64(), Middle: r.fixed64(), Last: r.fixed64()}
	if r.bad || len(r.buf) != 0 || d.Shard == 0 || d.Middle <= d.First || d.Middle > d.Last {
		return Division{}, fmt.Errorf("%w: the split record does not define two halves", ErrCorrupt)
	}
	return d, nil
}

// longestSplit is more than an entry with a split takes.
const longestSplit = 256

// SplitIn finds the split in the data of an entry. Most entries are told apart by their size, or by the names that stand
// before their records: a split names nothing.
func SplitIn(data []byte) (d Division, there bool) {
	if len(data) == 0 || len(data) > longestSplit {
		return d, false
	}
	head := decoder{buf: data[1:]}
	for range headerNumbers {
		head.uv()
	}
	if head.uv() != 0 || head.bad {
		return d, false
	}
	r, err := Open(data)
	if err != nil || r.Count != 1 {
		return d, false
	}
	var rec Record
	if _, err = r.Next(&rec); err != nil || rec.Type != Split {
		return d, false
	}
	d, err = ReadDivision(rec.Payload)
	return d, err == nil
}
