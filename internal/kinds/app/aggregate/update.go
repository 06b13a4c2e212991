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

// Builder collects samples in an update. The zero value is empty.
type Builder struct {
	// Update is nil until the first sample.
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
	head := uint64(series) << flagBits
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
	data := u.GetSamples()
	next := func() uint64 {
		v, n := protowire.ConsumeVarint(data)
		data = data[n:] // n is negative after an error
		return v
	}
	for s := (Sample{}); len(data) > 0; {
		head := next()
		if head&hasTime != 0 {
			s.Time += protowire.DecodeZigZag(next())
		}
		if s.Value, s.Text = protowire.DecodeZigZag(next()), ""; head&hasText != 0 {
			n := next()
			s.Text, data = string(data[:n:len(data)]), data[n:]
		}
		visit(uint32(head>>flagBits), s)
	}
}
