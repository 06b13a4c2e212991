package segment

import (
	"bytes"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/internal/entry"
)

var rewrite = flag.Bool("rewrite", false, "write the golden file of a format that has none")

// fill sets every field below v, including those that records gain later.
func fill(v reflect.Value, next func() uint64) {
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			fill(v.Field(i), next)
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		fill(v.Index(0), next)
		fill(v.Index(1), next)
	case reflect.String:
		v.SetString(fmt.Sprint("name", next()))
	case reflect.Int64:
		v.SetInt(int64(next()))
	default:
		v.SetUint(next())
	}
}

func entryOf(index uint64, records ...entry.Record) Entry {
	var b entry.Builder
	b.Reset(0)
	for i := range records {
		b.Append(&records[i])
	}
	return Entry{Index: index, Term: 3, Data: b.Close(entry.Header{Lineage: 2, Term: 3, Index: index})}
}

var sampleValues = []string{"", "0", "007", "tx-100", "99999999999999999999", "text", "\x08\x80\x00",
	"\xff\x00\x00\x01",
	"\x08\x01\x12\x04\x0a\x02a1\x1d1234\x2112345678", "\x0a\x0a\x0a\x08\x0a\x06\x0a\x04\x0a\x02\x08\x01", "\x0a\x05a"}

// everyForm has each field of a record, each form of a value and each encoding of a column.
func everyForm() []Entry {
	var all []entry.Record
	var full entry.Record
	random := rand.New(rand.NewPCG(3, 4))
	fill(reflect.ValueOf(&full).Elem(), func() uint64 { return 2 + 2*random.Uint64N(100) })
	full.Type, full.Effects[0].Type, full.Effects[1].Type = entry.Input, entry.Send, entry.Remind
	for i := range reflect.TypeOf(full).NumField() {
		one := entry.Record{Type: entry.Void}
		reflect.ValueOf(&one).Elem().Field(i).Set(reflect.ValueOf(full).Field(i))
		all = append(all, one)
	}
	for _, v := range sampleValues {
		all = append(all, entry.Record{Type: entry.Input, Payload: []byte(v)})
	}
	for i := range 120 {
		all = append(all, entry.Record{Type: entry.Timer, EventTime: int64(i*i) * 1e9, Timer: math.MaxUint64 >> (i % 3),
			Payload: bytes.Repeat([]byte{0, 1, 2, 3, 4, 5, 6, 7, byte(i)}, 30+i%2)})
	}
	last := entryOf(30, append(all, full)...)
	last.Rewritten, last.OriginalCRC = true, [4]byte{1, 2, 3, 4}
	return append(journal(20, 4), last)
}

func TestUnusualEntriesStayIdentical(t *testing.T) {
	odd := entryOf(1, entry.Record{Type: entry.Input})
	body := odd.Data[:len(odd.Data)-4]
	body[4]++ // a higher feature level than the records need
	odd.Data = binary.LittleEndian.AppendUint32(body, crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli)))
	entries := []Entry{odd, entryOf(2, entry.Record{Type: entry.Input, Payload: make([]byte, maxColumnar)})}
	data, info := build(t, 1, entries)
	wantEntries(t, must(readAll(t, storeOf(t, data), info, nil)), entries)
}

func openFile(t testing.TB, path string) *Reader {
	data := must(os.ReadFile(path))
	info := Info{Name: "1/a.seg", Size: int64(len(data))}
	info.Checksum = binary.LittleEndian.Uint64(data[len(data)-checksumBytes:])
	return must(Open(t.Context(), storeOf(t, data), info, nil))
}

// golden opens a golden file. It begins with everyForm as of its release.
func golden(t testing.TB, format int) *Reader {
	return openFile(t, fmt.Sprintf("testdata/format%d.seg", format))
}

// The compressor's output may change, so the test reads the files instead of comparing them.
func TestGolden(t *testing.T) {
	current, currentInfo := build(t, 3000, append(everyForm(), readings(31)))
	name := fmt.Sprintf("testdata/format%d.seg", rowFormat)
	if _, err := os.Stat(name); err != nil && *rewrite {
		must(0, os.WriteFile(name, current, 0o644))
	}
	want := must(Open(t.Context(), storeOf(t, current), currentInfo, nil))
	for _, format := range []int{columnFormat, rowFormat} {
		r := golden(t, format)
		must(0, Verify(t.Context(), r.store, r.info))
		entries := must(readAll(t, r.store, r.info, nil))
		wantEntries(t, entries[:20], journal(20, 4))
		if format == rowFormat {
			if wantEntries(t, entries[21:], []Entry{readings(31)}); !r.blocks[r.BlockOf(31)].parts[0].shuffled {
				t.Error("the golden file has no shuffled part")
			}
		}
		// everyForm's last entry changes when records gain a field.
		if sum := xxhash.Sum64(entries[20].Data); sum != 0x33cc070106d971c1 || int(r.format) != format {
			t.Errorf("format %d is read as %d, and its last entry has the hash %#x", format, r.format, sum)
		}
		for g, err := range want.Grains(t.Context()) {
			must(0, err)
			got, _, err := r.Grain(t.Context(), []byte(g.Name))
			if strings.Contains(g.Name, "cart") && !reflect.DeepEqual(got, g) {
				t.Errorf("format %d: index has %+v, want %+v: %v", format, got, g, err)
			}
		}
		var out bytes.Buffer
		w := NewWriter(&out)
		must(Rewrite(t.Context(), w, r, func(uint64, *entry.Record) Action { return Keep }))
		info := must(w.Finish(r.info.Name))
		wantEntries(t, must(readAll(t, storeOf(t, out.Bytes()), info, nil)), entries)
	}
}

func TestReadBackFindsAFaultyBlock(t *testing.T) {
	w := NewWriter(io.Discard)
	must(0, w.Add(entryOf(1, entry.Record{Type: entry.Input, Payload: []byte("payload")})))
	w.open.rows[0][5]++
	if _, err := w.Finish("a"); !errors.Is(err, errReadBack) {
		t.Fatal(err)
	}
}

// The fuzz tests start after the checksum and the decompressor, which would stop nearly every input.
func FuzzSection(f *testing.F) {
	for _, format := range []int{columnFormat, rowFormat} {
		r := golden(f, format)
		for _, s := range []section{r.blocks[0].section, r.blocks[len(r.blocks)-1].section, r.pages[0].section,
			must(r.readTrailer(f.Context())).section} {
			f.Add(must(r.expand(f.Context(), s, nil)))
		}
	}
	f.Add(must(decompress(encode(&summary{[][]Span{{{Class{Kind: 1, Mark: true}, -5, 9}}, nil}}), nil)))
	f.Fuzz(func(t *testing.T, data []byte) {
		_ = unpack(data, &columnBlock{}, 1<<14, nil)
		for _, v := range [][2]contents{{&page{}, &page{}}, {&footer{format: columnFormat}, &footer{format: columnFormat}},
			{&footer{format: rowFormat}, &footer{format: rowFormat}}, {&summary{}, &summary{}}} {
			if unpack(data, v[0], 1<<14, nil) != nil {
				continue
			}
			err := unpack(must(decompress(encode(v[0]), nil)), v[1], maxNumbers, nil)
			if err != nil || !reflect.DeepEqual(v[0], v[1]) {
				t.Fatalf("%T changed in a round trip: %v", v[0], err)
			}
		}
	})
}

// FuzzBlock requires that whatever the reader assembles and the writer accepts is read back unchanged.
func FuzzBlock(f *testing.F) {
	r := golden(f, rowFormat)
	expand := func(s section) []byte { return must(r.expand(f.Context(), s, nil)) }
	f.Add(expand(r.blocks[0].section), expand(r.blocks[0].parts[0].section), expand(r.blocks[0].parts[1].section))
	f.Fuzz(func(t *testing.T, outline, a, b []byte) {
		whole, err := assemble(1, outline, [][]byte{a, b}, nil)
		some, someErr := assemble(1, outline, [][]byte{nil, b}, nil)
		if err != nil {
			return
		}
		if someErr != nil || len(some.entries) != len(whole.entries) {
			t.Fatalf("a selection changes the block: %v", someErr)
		}
		var out bytes.Buffer
		w := NewWriter(&out)
		for _, e := range whole.entries {
			_ = w.Add(e)
		}
		if info, err := w.Finish("1/a.seg"); err == nil {
			wantEntries(t, must(readAll(t, storeOf(t, out.Bytes()), info, nil)), whole.entries)
		} else if errors.Is(err, errReadBack) {
			t.Fatal(err)
		}
	})
}
