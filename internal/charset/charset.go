// Package charset turns the bytes of a file into UTF-8. A byte order mark or the caller names the encoding, and
// nothing is guessed.
//
// Invariant: invalid input stays invalid, so utf8.Valid finds it in the output. It never becomes U+FFFD.
package charset

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Mark is the byte order mark in UTF-8.
const Mark = "\ufeff"

// ErrNotUTF8 is the error of commands that have no --encoding.
var ErrNotUTF8 = errors.New("the text is not UTF-8; save it in that encoding")

// Reader decodes UTF-8, or UTF-16 with a byte order mark, and drops the mark.
func Reader(r io.Reader) io.Reader { return ReaderOf(r, unicode.UTF8) }

// ReaderOf is like [Reader], but input without a mark is in the given encoding.
func ReaderOf(r io.Reader, unmarked encoding.Encoding) io.Reader {
	if unmarked == unicode.UTF8 {
		unmarked = encoding.Nop
	}
	return transform.NewReader(bufio.NewReaderSize(r, 1<<16), strict{unicode.BOMOverride(unmarked.NewDecoder())})
}

// ReadAll decodes and validates a text. A longer one than limit is cut after one more byte, for the caller to refuse.
func ReadAll(r io.Reader, limit int) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(Reader(r), int64(limit)+1))
	if err == nil && len(text) <= limit && (!utf8.Valid(text) || bytes.IndexByte(text, 0) >= 0) {
		return nil, ErrNotUTF8
	}
	return text, err
}

// TrimMark drops the mark from text that is UTF-8 by its protocol, such as a JSON body or a stored script.
func TrimMark[T string | []byte](text T) T {
	if len(text) >= len(Mark) && string(text[:len(Mark)]) == Mark {
		return text[len(Mark):]
	}
	return text
}

// strict writes invalid bytes where a decoder has put U+FFFD for invalid input.
type strict struct{ transform.Transformer }

func (s strict) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	nDst, nSrc, err = s.Transformer.Transform(dst, src, atEOF)
	in, out, replacement := src[:nSrc], dst[:nDst], []byte("\ufffd")
	// The input may have the character itself, in UTF-8 or UTF-16.
	if n := bytes.Count(out, replacement); n > 0 &&
		n > bytes.Count(in, replacement)+bytes.Count(in, []byte("\xfd\xff"))+bytes.Count(in, []byte("\xff\xfd")) {
		copy(out, bytes.ReplaceAll(out, replacement, []byte("\xff\xff\xff")))
	}
	return nDst, nSrc, err
}
