package group

import (
	"cmp"
	"encoding/binary"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/granary-dev/granary/cluster/history/columns"
	"github.com/granary-dev/granary/grains/app/wire"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// term sorts the values of an input into classes.
type term struct {
	*scanv1.Term
	input   input
	texts   []string
	buckets []*bucket
	// classes has one for each cell of the bound column, if that is a dictionary.
	classes []class
	// uniform says that all rows of the bound table are in the first class.
	uniform bool
	current class
}

// class is what a value adds to its group.
type class struct {
	// key is no prefix of another class's.
	key    []byte
	totals Totals
	// separate keeps the record out of all groups.
	separate bool
}

// newTerm returns nil for a term that this release does not know.
func newTerm(spec *scanv1.Term) *term {
	if !isKnown(spec.GetInput()) {
		return nil
	}
	t := &term{Term: spec, input: input{Input: spec.Input}}
	for _, text := range spec.Texts {
		t.texts = append(t.texts, string(text))
	}
	for _, wanted := range spec.Buckets {
		b := newBucket(wanted)
		if b == nil {
			return nil
		}
		t.buckets = append(t.buckets, b)
	}
	return t
}

func (t *term) bind(table *columns.Table) bool {
	t.classes = t.classes[:0]
	if !t.input.bind(table) {
		return false
	}
	switch {
	case len(t.input.columns) == 1:
		for _, cell := range t.input.columns[0].Dictionary(table) {
			t.addClass(cell)
		}
	case t.input.isAbsent():
		t.addClass(nil)
	}
	t.uniform = len(t.classes) == 1
	return true
}

func (t *term) addClass(cell []byte) {
	n := len(t.classes)
	t.classes = slices.Grow(t.classes, 1)[:n+1] // reuses the keys of the last table
	t.classify(&t.classes[n], cell)
}

// classOf takes the arguments of [input.cell]. The next call may reuse the memory.
func (t *term) classOf(r *Record, table *columns.Table) *class {
	if table != nil && t.uniform {
		return &t.classes[0]
	}
	if table != nil && len(t.classes) > 0 {
		return &t.classes[t.input.columns[0].Choice(table)]
	}
	cell, ok := t.input.cell(r, table)
	t.classify(&t.current, cell)
	t.current.separate = t.current.separate || !ok
	return &t.current
}

func (t *term) classify(c *class, cell []byte) {
	c.key, c.separate = c.key[:0], false
	var v value
	if t.Measured || !t.Exact {
		v = t.input.decode(cell)
		c.separate = t.input.isUnusual(v)
		c.totals = v.totals()
	}
	switch {
	case c.separate:
	case t.Input.Source == scanv1.Source_SOURCE_ROUTING && t.Input.Number == wire.RoutingRowLabels:
		c.key = appendLabelNames(c.key, cell)
	case t.Exact:
		c.key = protowire.AppendBytes(c.key, cell)
	case v.kind == null:
		c.key = append(c.key, 0)
	case v.kind == appv1.Type_TYPE_STRING:
		c.key = appendRank(c.key, t.texts, v.text)
	default:
		c.key = appendRank(c.key, t.Numbers, v.number)
		for _, b := range t.buckets {
			c.key = binary.LittleEndian.AppendUint64(c.key, uint64(b.of(int64(v.number))))
		}
	}
}

// appendRank appends a positive number that tells how a value compares with each of some ascending constants.
func appendRank[T cmp.Ordered](key []byte, constants []T, v T) []byte {
	below, equal := slices.BinarySearch(constants, v)
	return binary.AppendUvarint(key, 1+2*uint64(below)+protowire.EncodeBool(equal))
}

func (v value) totals() Totals {
	t := Totals{Min: v.number, Max: v.number}
	switch v.kind {
	case null:
		return nullTotals
	case appv1.Type_TYPE_INT:
		t.Integer = int64(v.number)
	case appv1.Type_TYPE_DOUBLE:
		t.Real.sum = v.number
	}
	return t
}
