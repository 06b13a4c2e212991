package fields

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

// Gate refuses the events of a kind that some node would read without one of their fields. It is immutable.
type Gate struct {
	kind *Kind
	// active fields were in every node's binary at some time. The pending ones are in some binaries.
	active, pending schema
}

// Gate returns nil if all nodes agree on the kind's fields, or if none are recorded. The arguments are sorted.
func (k *Kind) Gate(active, pending []string) *Gate {
	if len(active) == 0 || len(pending) == 0 && slices.Equal(active, k.encoded) {
		return nil
	}
	return &Gate{kind: k, active: parse(active), pending: parse(pending)}
}

// Adds reports whether this binary has fields of events that are not active.
func (g *Gate) Adds() bool {
	for p := range g.kind.pairs(g.active, true) {
		for _, now := range g.kind.schema[p.own] {
			if _, ok := g.active.numbered(p.recorded, now.number); !ok {
				return true
			}
		}
	}
	return false
}

// Lacks returns an error if this binary lacks an active field of an event, and has not reserved its number.
func (g *Gate) Lacks() error {
	for p := range g.kind.pairs(g.active, true) {
		for _, was := range g.active[p.recorded] {
			if err := g.checkNumber(p, was.number); err != nil {
				return err
			}
		}
	}
	return nil
}

// Check returns an error if the payload of an event sets a field that some node lacks. It also returns the payload
// without such fields, but with the values that some node lacks.
func (g *Gate) Check(event string, payload []byte) (rest []byte, err error) {
	p, ok := g.kind.root(g.active, g.kind.events[event])
	if !ok {
		return payload, nil
	}
	return g.checkMessage(p, payload, maxDepth)
}

// maxDepth is the nesting beyond which the decoder of events refuses them.
const maxDepth = 64

func (g *Gate) checkMessage(p pair, data []byte, depth int) (rest []byte, first error) {
	for len(data) > 0 {
		number, typ, size := protowire.ConsumeField(data)
		if size < 0 || depth < 0 {
			return append(rest, data...), first // the decoder names the fault
		}
		encoded := data[:size]
		data = data[size:]
		err := g.checkNumber(p, int32(number))
		if err == nil {
			encoded, err = g.checkField(p, number, typ, encoded, depth)
			rest = append(rest, encoded...)
		}
		first = cmp.Or(first, err)
	}
	return rest, first
}

// checkNumber judges the use of a field or an enum's value. One that no node knows stays allowed, as in protobuf.
func (g *Gate) checkNumber(p pair, number int32) error {
	was, active := g.active.numbered(p.recorded, number)
	now, own := g.kind.schema.numbered(p.own, number)
	next, pending := g.pending.numbered(p.recorded, number)
	switch {
	case active && !own && !g.kind.reserves(p.own, number):
		return fmt.Errorf("this binary lacks %v, which kind %q uses; start a binary that has it, "+
			"or that reserves its number", was, g.kind.name)
	case !active && own:
		return g.tooEarly(now.String())
	case !active && pending:
		return g.tooEarly(next.String())
	}
	return nil
}

func (g *Gate) tooEarly(what string) error {
	return fmt.Errorf("%s is new in kind %q; retry when every node has it and no upgrade is held", what, g.kind.name)
}

// checkField examines the value of an allowed field, which starts with its tag.
func (g *Gate) checkField(p pair, number protowire.Number, typ protowire.Type, encoded []byte, depth int,
) ([]byte, error) {
	was, _ := g.active.numbered(p.recorded, int32(number))
	now, _ := g.kind.schema.numbered(p.own, int32(number))
	next, _ := g.pending.numbered(p.recorded, int32(number))
	below, isNested := nested(was, now)
	_, _, tag := protowire.ConsumeTag(encoded)
	value := encoded[tag:]
	if typ == protowire.BytesType {
		value, _ = protowire.ConsumeBytes(value)
	}
	widened := is64(now.typ) || is64(next.typ)
	switch {
	case isNested && was.typ == typeMessage && typ == protowire.BytesType:
		rest, err := g.checkMessage(below, value, depth-1)
		return protowire.AppendBytes(slices.Clip(encoded[:tag]), rest), err
	case isNested && was.typ == typeEnum && !widened:
		return encoded, eachVarint(value, func(v uint64) error { return g.checkNumber(below, int32(v)) })
	case widened && !is64(was.typ):
		return encoded, eachVarint(value, func(v uint64) error {
			if fits32(was.typ, v) {
				return nil
			}
			return g.tooEarly(fmt.Sprintf("a 64-bit value in %v", was))
		})
	}
	return encoded, nil
}

func is64(typ string) bool { return typ == "int64" || typ == "uint64" || typ == "sint64" }

func fits32(typ string, varint uint64) bool {
	if typ == "int32" || typ == typeEnum {
		return int64(varint) == int64(int32(varint))
	}
	return varint <= math.MaxUint32
}

// eachVarint returns the first error for a single or packed value.
func eachVarint(data []byte, check func(uint64) error) error {
	for len(data) > 0 {
		v, size := protowire.ConsumeVarint(data)
		if size < 0 {
			return nil
		}
		if err := check(v); err != nil {
			return err
		}
		data = data[size:]
	}
	return nil
}
