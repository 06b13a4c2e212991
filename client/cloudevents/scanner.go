package cloudevents

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"

	"github.com/go-json-experiment/json/jsontext"
	"google.golang.org/protobuf/types/known/structpb"
)

// maxDepth is how deep data may nest: as deep as the messages of a grain may.
const maxDepth = 64

// scanner turns JSON into values, and refuses what readers of JSON disagree about. Package jsontext finds members given
// twice, invalid UTF-8 and lone surrogates, and [scanner.number] the numbers that a double cannot hold.
type scanner struct {
	mode
	*jsontext.Decoder
	data []byte
	// root is the field that has the data, for errors.
	root string
	// outer counts the levels that enclose an event's data.
	outer int
}

// decoders saves a third of the allocations for a single event.
var decoders = sync.Pool{New: func() any { return new(jsontext.Decoder) }}

func (m mode) scanner(data []byte, root string) *scanner {
	d := decoders.Get().(*jsontext.Decoder)
	d.Reset(bytes.NewBuffer(data))
	return &scanner{mode: m, Decoder: d, data: data, root: root, outer: 1}
}

// fail returns an error about the latest value.
func (s *scanner) fail(format string, args ...any) error {
	return wrong(s.field(s.StackPointer()), format, args...)
}

// field spells a pointer as in data.items[3].price.
func (s *scanner) field(at jsontext.Pointer) string {
	field, level := s.root, 0
	for step := range at.Tokens() {
		level++
		if kind, _ := s.StackIndex(min(level, s.StackDepth())); kind == '[' {
			field += "[" + step + "]"
		} else {
			field += "." + clip(step)
		}
	}
	return strings.TrimPrefix(field, ".")
}

func (s *scanner) token() (jsontext.Token, error) {
	t, err := s.ReadToken()
	switch syntax, ok := errors.AsType[*jsontext.SyntacticError](err); {
	case ok && errors.Is(err, jsontext.ErrDuplicateName):
		return t, wrong(s.field(syntax.JSONPointer), "appears more than once")
	case ok:
		return t, wrong(s.field(syntax.JSONPointer), "invalid JSON at byte %d: %v", syntax.ByteOffset+1, syntax.Err)
	case errors.Is(err, io.EOF):
		return t, s.fail("the input is empty; expected JSON")
	case s.StackDepth() > s.outer+maxDepth:
		return t, wrong("", "nesting exceeds %d levels", maxDepth)
	}
	return t, err
}

// open reads the bracket that starts an object or an array.
func (s *scanner) open(bracket jsontext.Kind, what string) error {
	if next := s.PeekKind(); next != bracket && next != 0 {
		return wrong("", "expected %s", what)
	}
	_, err := s.token()
	return err
}

// items calls read for each item or member up to the closing bracket.
func (s *scanner) items(closing jsontext.Kind, read func() error) error {
	for s.PeekKind() != closing {
		if err := read(); err != nil {
			return err
		}
	}
	_, err := s.token()
	return err
}

// members calls read at the value of each member of an open object.
func (s *scanner) members(read func(name string) error) error {
	return s.items('}', func() error {
		name, err := s.token()
		if err != nil {
			return err
		}
		return read(name.String())
	})
}

// single reads one value that is all of the data.
func (s *scanner) single() (*structpb.Value, error) {
	v, err := s.value()
	if err != nil {
		return nil, err
	}
	return v, s.end("")
}

// end checks that nothing follows. The scanner cannot be used after it.
func (s *scanner) end(hint string) error {
	defer decoders.Put(s.Decoder)
	if rest := bytes.TrimLeft(s.data[s.InputOffset():], " \t\r\n"); len(rest) > 0 {
		return s.fail("invalid JSON at byte %d: text follows the value%s", len(s.data)-len(rest)+1, hint)
	}
	return nil
}

func (s *scanner) value() (*structpb.Value, error) {
	t, err := s.token()
	if err != nil {
		return nil, err
	}
	switch t.Kind() {
	case '{':
		object := &structpb.Struct{Fields: map[string]*structpb.Value{}}
		return structpb.NewStructValue(object), s.members(func(name string) (err error) {
			object.Fields[name], err = s.value()
			return err
		})
	case '[':
		list := &structpb.ListValue{}
		return structpb.NewListValue(list), s.items(']', func() error {
			item, err := s.value()
			list.Values = append(list.Values, item)
			return err
		})
	case '"':
		return structpb.NewStringValue(t.String()), nil
	case '0':
		return s.number(t.String())
	case 'n':
		return structpb.NewNullValue(), nil
	}
	return structpb.NewBoolValue(t.Bool()), nil
}

// number accepts what a double holds: whole numbers exactly, others as the nearest.
func (s *scanner) number(text string) (*structpb.Value, error) {
	const exactDigits = 15
	f, err := strconv.ParseFloat(text, 64)
	switch {
	case s.verbatim:
	case err != nil:
		return nil, s.fail("the number %s is too large", clip(text))
	case len(text) > exactDigits && !strings.ContainsAny(text, ".eE") && fmt.Sprintf("%.0f", f) != text:
		return nil, s.fail("the number %s would lose precision; write it as a string: \"%[1]s\"", clip(text))
	}
	return structpb.NewNumberValue(f), nil
}
