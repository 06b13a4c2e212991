package charset

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
)

func TestReaderOf(t *testing.T) {
	const invalid = "\xff\xff\xff"
	for _, c := range []struct {
		unmarked encoding.Encoding
		in, want string
	}{
		{unicode.UTF8, "", ""},
		{unicode.UTF8, "é\ufffd\xe9", "é\ufffd\xe9"},
		{unicode.UTF8, "\ufeffé\xe9", "é\xe9"},
		{unicode.UTF8, "a\x00", "a\x00"},
		{unicode.UTF8, "\xff\xfe\xe9\x00\xfd\xff", "é\ufffd"},
		{unicode.UTF8, "\xfe\xff\x00\xe9\xff\xfd", "é\ufffd"},
		{unicode.UTF8, "\xff\xfe\x3d\xd8a\x00", invalid + "a"},
		{unicode.UTF8, "\xff\xfea\x00b", "a" + invalid},
		{charmap.Windows1252, "\xe9\x81", "é" + invalid},
		{charmap.Windows1252, "\ufeffé", "é"},
	} {
		for _, in := range []io.Reader{strings.NewReader(c.in), iotest.OneByteReader(strings.NewReader(c.in))} {
			if got, err := io.ReadAll(ReaderOf(in, c.unmarked)); string(got) != c.want || err != nil {
				t.Errorf("%q: got %q, %v; want %q", c.in, got, err, c.want)
			}
		}
	}
}

func TestReadAll(t *testing.T) {
	for in, want := range map[string]string{"\xff\xfe\xe9\x00": "é", "ééé": "éé\xc3", "\xe9": "", "a\x00": ""} {
		got, err := ReadAll(strings.NewReader(in), 4)
		if string(got) != want || errors.Is(err, ErrNotUTF8) != (want == "") {
			t.Errorf("%q: got %q, %v; want %q", in, got, err, want)
		}
	}
}

// FuzzReader checks that UTF-8 passes unchanged, valid or not, and that UTF-16 gives back its text.
func FuzzReader(f *testing.F) {
	f.Add([]byte("a\ufffd😀"))
	f.Fuzz(func(t *testing.T, text []byte) {
		files := [][]byte{append([]byte(Mark), text...)}
		if utf8.Valid(text) && len(text) > 0 {
			wide, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().Bytes(text)
			files = append(files, wide)
		}
		for _, file := range files {
			if got, err := io.ReadAll(Reader(bytes.NewReader(file))); !bytes.Equal(got, text) || err != nil {
				t.Errorf("%q: got %q, %v", file, got, err)
			}
		}
	})
}
