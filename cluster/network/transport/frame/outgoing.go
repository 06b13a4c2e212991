package frame

import "google.golang.org/protobuf/encoding/protowire"

// Outgoing is a frame to be sent.
type Outgoing struct {
	hello     []byte
	raft      []item
	parts     [classes][]piece
	fragments []piece
}

// piece is an input, request or answer, or a part of one.
type piece struct {
	a, b, more uint64
	data       []byte
}

// Greeting is the first frame of a link; hello is a marshalled granary.peer.v1.Hello.
func Greeting(hello []byte) *Outgoing { return &Outgoing{hello: hello} }

// Messages in the frame of each class; a part counts as one.
func (f *Outgoing) Messages(class Class) int {
	n := len(f.parts[class])
	if class == Raft {
		n = len(f.raft)
	}
	return n + countComplete(f.fragments, class)
}

// Size is the length of the frame, and how many bytes of it are not taken by reference.
func (f *Outgoing) Size() (size, copied int) {
	if f.hello != nil {
		size += 1 + protowire.SizeBytes(len(f.hello))
	}
	copied = size
	for i := range f.raft {
		it := &f.raft[i]
		n := 1 + protowire.SizeBytes(sizeRaft(it))
		size += n
		copied += n
		copied -= referenced(it.m.GetContext())
		for _, e := range it.m.GetEntries() {
			copied -= referenced(e.GetData())
		}
	}
	for class, pieces := range f.parts {
		for i := range pieces {
			p := &pieces[i]
			n := 1 + protowire.SizeBytes(p.size(Class(class)))
			size += n
			copied += n - referenced(p.data)
		}
	}
	for _, p := range f.fragments {
		n := 1 + protowire.SizeBytes(p.size(Inputs))
		size += n
		copied += n - referenced(p.data)
	}
	return size, copied
}

// referenced is how many bytes of data are not copied.
func referenced(data []byte) int {
	if len(data) >= byReference {
		return len(data)
	}
	return 0
}

func sizeRaft(it *item) int {
	return sizeNumber(it.a) + 1 + protowire.SizeBytes(it.size)
}

// size of an Input, Request or Answer. A kind there is only in the first.
func (p *piece) size(class Class) int {
	n := sizeNumber(p.a) + sizeNumber(p.more) + 1 + protowire.SizeBytes(len(p.data))
	if class == Inputs {
		n += sizeNumber(p.b)
	}
	return n
}

func sizeNumber(v uint64) int {
	if v == 0 {
		return 0
	}
	return 1 + protowire.SizeVarint(v)
}

// Piece is a run of a frame's bytes.
type Piece struct {
	// Data of the run. It is not to be changed.
	Data []byte
	// Copied is true if it lies in the scratch, behind those before, and false if it is a message's own.
	Copied bool
}

// Encode writes the frame: pieces that follow each other, of which some lie in scratch and others are data that messages
// point to. Scratch is empty and has the capacity for what [Outgoing.Size] calls copied.
func (f *Outgoing) Encode(scratch []byte) []Piece {
	w := writer{buf: scratch[:0]}
	if f.hello != nil {
		w.bytes(fieldHello, f.hello)
	}
	for i := range f.raft {
		it := &f.raft[i]
		w.open(fieldRaft, sizeRaft(it))
		w.number(1, it.a)
		w.open(2, it.size)
		w.message(it.m)
	}
	for class, parts := range f.parts {
		for i := range parts {
			w.part(fieldRaft+protowire.Number(class), Class(class), &parts[i])
		}
	}
	for i := range f.fragments {
		w.part(fieldFragments, Inputs, &f.fragments[i])
	}
	return w.pieces()
}

// part writes p in the wire format of a class.
func (w *writer) part(n protowire.Number, class Class, p *piece) {
	w.open(n, p.size(class))
	w.number(1, p.a)
	if class == Inputs {
		w.number(2, p.b)
		w.bytes(3, p.data)
		w.number(4, p.more)
	} else {
		w.bytes(2, p.data)
		w.number(3, p.more)
	}
}

// writer appends fields; all their numbers are below 16, so a tag is a byte.
type writer struct {
	buf  []byte
	refs []reference
}

// reference is data that belongs into the frame at a place of the buffer.
type reference struct {
	at   int
	data []byte
}

func (w *writer) tag(n protowire.Number, t protowire.Type) {
	w.buf = append(w.buf, byte(n)<<3|byte(t))
}

func (w *writer) varint(n protowire.Number, v uint64) {
	w.tag(n, protowire.VarintType)
	w.buf = protowire.AppendVarint(w.buf, v)
}

// number writes a number of proto3, where 0 is not there.
func (w *writer) number(n protowire.Number, v uint64) {
	if v != 0 {
		w.varint(n, v)
	}
}

// optional writes a number of proto2.
func (w *writer) optional(n protowire.Number, v *uint64) {
	if v != nil {
		w.varint(n, *v)
	}
}

// open begins a message of a size that is known.
func (w *writer) open(n protowire.Number, size int) {
	w.tag(n, protowire.BytesType)
	w.buf = protowire.AppendVarint(w.buf, uint64(size))
}

func (w *writer) bytes(n protowire.Number, data []byte) {
	w.open(n, len(data))
	if referenced(data) > 0 {
		w.refs = append(w.refs, reference{len(w.buf), data})
		return
	}
	w.buf = append(w.buf, data...)
}

// pieces puts buffer and references in order.
func (w *writer) pieces() []Piece {
	pieces := make([]Piece, 0, 2*len(w.refs)+1)
	from := 0
	for _, r := range w.refs {
		if r.at > from {
			pieces = append(pieces, Piece{w.buf[from:r.at:r.at], true})
		}
		pieces = append(pieces, Piece{r.data, false})
		from = r.at
	}
	if len(w.buf) > from {
		pieces = append(pieces, Piece{w.buf[from:], true})
	}
	return pieces
}
