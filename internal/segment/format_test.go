package segment

import (
	"bytes"
	"encoding/binary"
	"flag"
	"fmt"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/granary-dev/granary/persistence/entry"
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

// The writer falls back to verbatim blocks, which would hide a field that the columns lack.
func TestColumnsKeepEveryField(t *testing.T) {
	var got block
	if err := decode(encode(&block{entries: everyForm()}), &got); err != nil {
		t.Fatal(err)
	}
	wantEntries(t, got.entries, everyForm())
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

func TestIrregularPayloadsMakeFewColumns(t *testing.T) {
	var all []entry.Record
	for i := range 15 * 15 * 15 {
		tag := func(n int) byte { return byte(n%15+1)<<3 | 2 }
		all = append(all, entry.Record{Type: entry.Input, Payload: []byte{tag(i), 6, tag(i / 15), 4, tag(i / 225), 2, 8, 1}})
	}
	var c codec
	if (&block{entries: []Entry{entryOf(1, all...)}}).code(&c); c.used > maxColumns+100 {
		t.Fatalf("%d columns", c.used)
	}
}

// The compressor's output may change, so the test reads the file instead of comparing it.
func TestGolden(t *testing.T) {
	const name = "testdata/format1.seg"
	current, currentInfo := build(t, 3000, everyForm())
	if _, err := os.Stat(name); err != nil && *rewrite {
		must(0, os.WriteFile(name, current, 0o644))
	}
	data := must(os.ReadFile(name))
	info := Info{Name: currentInfo.Name, Size: int64(len(data))}
	info.Checksum = binary.LittleEndian.Uint64(data[len(data)-checksumBytes:])
	store := storeOf(t, data)
	must(0, Verify(t.Context(), store, info))
	// everyForm's last entry changes when records gain a field. The hash in its block covers the stored one.
	wantEntries(t, must(readAll(t, store, info, nil))[:20], journal(20, 4))
	r, want := must(Open(t.Context(), store, info, nil)), must(Open(t.Context(), storeOf(t, current), currentInfo, nil))
	for g, err := range want.Grains(t.Context()) {
		must(0, err)
		got, _, err := r.Grain(t.Context(), []byte(g.Name))
		if strings.Contains(g.Name, "cart") && !reflect.DeepEqual(got, g) {
			t.Errorf("index has %+v, want %+v: %v", got, g, err)
		}
	}
}

// FuzzSection starts after the checksum and the decompressor, which would stop nearly every input.
func FuzzSection(f *testing.F) {
	data, info := build(f, 1000, everyForm())
	r := must(Open(f.Context(), storeOf(f, data), info, nil))
	for _, s := range []section{r.blocks[0].section, r.blocks[len(r.blocks)-1].section, r.pages[0].section,
		must(r.readTrailer(f.Context()))} {
		f.Add(must(decompress(data[s.offset:s.end()])))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, v := range [][2]contents{{&block{}, &block{}}, {&page{}, &page{}}, {&footer{}, &footer{}}} {
			if unpack(data, v[0], 1<<14) != nil {
				continue
			}
			if b, ok := v[0].(*block); ok {
				b.verbatim, v[1].(*block).verbatim = true, true
			}
			if err := decode(encode(v[0]), v[1]); err != nil || !reflect.DeepEqual(v[0], v[1]) {
				t.Fatalf("%T changed in a round trip: %v", v[0], err)
			}
		}
	})
}

func FuzzValues(f *testing.F) {
	for _, v := range sampleValues {
		f.Add([]byte(v), []byte("\x08\x02"), int64(math.MinInt64))
	}
	f.Fuzz(func(t *testing.T, a, b []byte, n int64) {
		want := []Entry{entryOf(1, entry.Record{Type: entry.Input, Payload: a, EventTime: n},
			entry.Record{Type: entry.Input, Payload: b, EventTime: ^n})}
		var got block
		if err := decode(encode(&block{entries: want}), &got); err != nil {
			t.Fatal(err)
		}
		wantEntries(t, got.entries, want)
	})
}
