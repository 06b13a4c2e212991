package extsort

import "encoding/binary"

// Record is a sequence of values that sorts by the first value, then the second, and so on. The caller reads the
// values in the order in which it appended them.
type Record []byte

// Int appends a number.
func (r Record) Int(n int64) Record { return binary.BigEndian.AppendUint64(r, uint64(n)^1<<63) }

// Text appends a string. Shorter strings sort first, so numeric ids sort numerically.
func (r Record) Text(s string) Record {
	return append(binary.BigEndian.AppendUint32(r, uint32(len(s))), s...)
}

// Bool appends a flag. False sorts first.
func (r Record) Bool(b bool) Record {
	if b {
		return append(r, 1)
	}
	return append(r, 0)
}

// NextInt consumes a number.
func (r *Record) NextInt() int64 { return int64(binary.BigEndian.Uint64(r.next(8)) ^ 1<<63) }

// NextText consumes a string.
func (r *Record) NextText() string { return string(r.next(int(binary.BigEndian.Uint32(r.next(4))))) }

// NextBool consumes a flag.
func (r *Record) NextBool() bool { return r.next(1)[0] == 1 }

func (r *Record) next(n int) []byte {
	head := (*r)[:n]
	*r = (*r)[n:]
	return head
}
