package aggregate

import (
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// A whole sample has all that one event said about a field, which may be a list or nothing. To its series it is a text
// like any other, so only this file knows its encoding. The text is empty for null, or starts with one of these bytes.
// They are journaled.
const (
	// wholeScalar precedes a text, or the value of a [Sample] in base 36.
	wholeScalar = 's'
	// wholeCut precedes the start of a longer text.
	wholeCut = 'c'
	// wholeList precedes the elements. Each is its length, a colon, and its encoding.
	wholeList = 'l'
	// wholeTooLong stands for a list beyond [MaxWholeBytes].
	wholeTooLong = 'x'
)

const (
	// MaxWholeBytes bounds the encoding of a whole list.
	MaxWholeBytes = 4 << 10
	// tagBits fit a varint of three bytes.
	tagBits = 20
)

// NewWhole encodes a field of the event with an id, which may be empty. The sample's value is a hash of both, so that a
// removal finds its own sample among those of the same time.
func NewWhole(at int64, id string, value any) Sample {
	text := encodeWhole(value)
	tag := mix(int64(3*xxhash.Sum64String(id) + xxhash.Sum64String(text)))
	return Sample{Time: at, Value: int64(tag % (1 << tagBits)), Text: text}
}

func encodeWhole(value any) string {
	switch v := value.(type) {
	case nil:
		return ""
	case string:
		if len(v) > MaxTextBytes {
			return string(wholeCut) + Truncate(v)
		}
		return string(wholeScalar) + v
	case []any:
		return encodeList(v)
	}
	return string(wholeScalar) + strconv.FormatInt(NewSample(timesOnly, 0, value).Value, 36)
}

func encodeList(list []any) string {
	text := []byte{wholeList}
	for _, element := range list {
		encoded := encodeWhole(element)
		text = strconv.AppendInt(text, int64(len(encoded)), 10)
		text = append(append(text, ':'), encoded...)
		if len(text) > MaxWholeBytes {
			return string(wholeTooLong)
		}
	}
	return string(text)
}

// decodeWhole panics unless [encodeWhole] made the text.
func (w *window) decodeWhole(text string) any {
	switch {
	case text == "":
		return nil
	case text[0] == wholeTooLong: // an expression would take a part of the list for all of it
		w.precision = Cut
		return nil
	case text[0] == wholeList:
		return w.decodeList(text[1:])
	case text[0] == wholeCut:
		w.precision = Cut
		return text[1:]
	case w.query.Input == appv1.Type_TYPE_STRING:
		return text[1:]
	}
	return w.decodeScalar(Sample{Value: must(strconv.ParseInt(text[1:], 36, 64))})
}

func (w *window) decodeList(text string) []any {
	list := []any{}
	for text != "" {
		length, rest, _ := strings.Cut(text, ":")
		n := must(strconv.Atoi(length))
		list = append(list, w.decodeWhole(rest[:n]))
		text = rest[n:]
	}
	return list
}
