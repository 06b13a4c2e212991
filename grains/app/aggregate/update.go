package aggregate

import (
	"encoding/binary"

	"google.golang.org/protobuf/encoding/protowire"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Flags of an encoded sample.
const (
	hasText = 1 << iota
	hasTime
	flagBits = iota
)

// kindShift puts the kind of a sample above its flags and the id of its series.
const kindShift = flagBits + 32

// Builder collects samples in an update. The zero value is empty.
type Builder struct {
	// Update is nil until the first sample, unless the caller provides an empty one.
	Update *pb.Update
	last   int64
}

// Add appends a sample of a series.
func (b *Builder) Add(series uint32, s Sample) {
	if b.Update == nil {
		both := &struct {
			pb.Update
			buffer [64]byte
		}{}
		b.Update, both.Samples = &both.Update, both.buffer[:0]
	}
	head := uint64(s.Kind)<<kindShift | uint64(series)<<flagBits
	if s.Time != b.last {
		head |= hasTime
	}
	if s.Text != "" {
		head |= hasText
	}
	data := binary.AppendUvarint(b.Update.Samples, head)
	if s.Time != b.last {
		data = binary.AppendVarint(data, s.Time-b.last)
	}
	if data = binary.AppendVarint(data, s.Value); s.Text != "" {
		data = protowire.AppendString(data, s.Text)
	}
	b.Update.Samples, b.last = data, s.Time
}

// Samples calls visit for each sample of an update, which may be nil. It panics if no [Builder] made the update.
func Samples(u *pb.Update, visit func(series uint32, s Sample)) {
	for d := (decoder{data: u.GetSamples()}); len(d.data) > 0; {
		series, text := d.next()
		d.sample.Text = string(text)
		visit(series, d.sample)
	}
}

// Visits counts the samples of the kind [Visit], and their removals.
func Visits(samples []byte) (n int) {
	for d := (decoder{data: samples}); len(d.data) > 0; {
		d.next()
		if d.sample.Kind&^removal == Visit {
			n++
		}
	}
	return n
}

type decoder struct {
	data   []byte
	sample Sample
}

// next reads a sample, but leaves it to the caller to copy its text.
func (d *decoder) next() (series uint32, text []byte) {
	head := d.number()
	if head&hasTime != 0 {
		d.sample.Time += protowire.DecodeZigZag(d.number())
	}
	d.sample.Kind = Kind(head >> kindShift)
	d.sample.Value = protowire.DecodeZigZag(d.number())
	if head&hasText != 0 {
		n := d.number()
		text, d.data = d.data[:n:len(d.data)], d.data[n:]
	}
	return uint32(head >> flagBits), text
}

func (d *decoder) number() uint64 {
	v, n := protowire.ConsumeVarint(d.data)
	d.data = d.data[n:] // n is negative after an error
	return v
}
