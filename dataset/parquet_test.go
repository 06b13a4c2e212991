package dataset

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"
	pq "github.com/parquet-go/parquet-go/format"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/spec"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// durationsSchema is how pyarrow describes k: string, v: duration[us], w: list<duration[ms]>.
const durationsSchema = "" +
	"//////AAAAAQAAAAAAAKAAwABgAFAAgACgAAAAABBAAMAAAACAAIAAAABAAIAAAABAAAAAMAAACYAAAAWAAAAAQAAACE////AAABDBQAAAAYAAAA" +
	"BAAAAAEAAAAQAAAAAQAAAHcAAAB4////rP///wAAARIQAAAAGAAAAAQAAAAAAAAABAAAAGl0ZW0AAAAAoP///9T///8AAAESEAAAABgAAAAEAAAA" +
	"AAAAAAEAAAB2AAYACAAGAAYAAAAAAAIAEAAUAAgABgAHAAwAAAAQABAAAAAAAAEFEAAAABgAAAAEAAAAAAAAAAEAAABrAAAABAAEAAQAAAA="

var (
	durationsFile = parquetFile{schema: "?v:int ?w:list. *list. ?element:int", leaves: []string{"011500000", "03-20 12"},
		arrowSchema: durationsSchema}.String()
	// ordersFile has v: [{n: null, o: null, tags: [x, y]}, null, {n: 5, o: {p: 6}, tags: []}].
	ordersFile = fileOf("?v:list. *list. ?element... ?n:int ?o. ?p:int ?tags:list. *list. !element:text",
		"03 12 145", "03 12 156", "05x 25y 12 14")
	nullsFile  = fileOf("?v:list. *list. ?element:int", "031 12 132")
	nestedFile = fileOf("?v:list. *list. ?element:list. *list. ?element:int", "051 252 12 13 153")
	mapFile    = fileOf("?v:map. *key_value.. !key:text ?value:int", "02a 12b", "02 135")
)

// TestParquetValues has the hashes that earlier releases gave to these rows, or 0 if they failed or misread a value.
func TestParquetValues(t *testing.T) {
	const orders = `[{"n":null,"o":null,"tags":["x","y"]},null,{"n":5,"o":{"p":6},"tags":[]}]`
	ignore := func(name string) tabular.Options { return tabular.Options{Ignore: []string{name}} }
	mapTo := func(name string) tabular.Options { return tabular.Options{Map: map[string]string{"f": name}} }
	for name, c := range map[string]struct {
		file, fields string
		options      tabular.Options
		want         string
		hash         int64
	}{
		"nulls":      {file: nullsFile, want: `"v":[1,null,2]`, hash: 6229016530968714046},
		"empty list": {file: fileOf("?v:list. *list. ?element:int", "01"), want: `"v":[]`, hash: -1091445819859134366},
		"null list": {file: fileOf("?v:list. *list. ?element:int ?z:int", "00", "011"),
			want: `"z":1`, hash: 4011859407785236157},
		"nested":  {file: nestedFile, want: `"v":[[1,2],null,[],[3]]`, hash: -675766200930690523},
		"objects": {file: ordersFile, want: `"v":` + orders, hash: -7579094935381414402},
		"map":     {file: mapFile, want: `"v":{"a":null,"b":5}`, hash: -5627865030420984525},
		"old map": {file: fileOf("?v:pairs. *map.. !k:int !v:list. *bag. ?array:text", "027", "04x 23"),
			want: `"v":{"7":["x",null]}`, hash: 7529929551482876605},
		"set":        {file: fileOf("?v:map. *key_value. !key:int", "021 122"), want: `"v":[1,2]`, hash: 5557215486223383943},
		"two levels": {file: fileOf("?v:list. *element:int", "021 122"), want: `"v":[1,2]`, hash: 419306883357399481},
		"tuples": {file: fileOf("?v:list. *v_tuple. ?n:int", "02 131"),
			want: `"v":[{"n":null},{"n":1}]`, hash: 4791519348315032440},
		"avro": {file: fileOf("!v:list. *array:list. *array:int", "021 222 123"),
			want: `"v":[[1,2],[3]]`, hash: 2800218615643833023},
		"bare": {file: fileOf("*v.. ?n:int *m:int", "01 121", "022 223 11"),
			want: `"v":[{"m":[2,3],"n":null},{"m":[],"n":1}]`, hash: 1601507972504335652},

		"declared objects": {file: ordersFile, fields: "v: [{n: int}]", want: `"v":` + orders, hash: 3900278745986334767},
		"list for a single value": {file: ordersFile, fields: "v: [{tags: string}]", hash: 3900278745986334767,
			want: `"v":[{"n":null,"o":null},null,{"n":5,"o":{"p":6}}],"v_2":[{"tags":["x","y"]},null,{"tags":[]}]`},
		"declared two levels": {file: fileOf("?v:list. *element:int", "021 122"), fields: "v: [int]", want: `"v":[1,2]`,
			hash: 419306883357399481},
		"path into a list": {file: ordersFile, fields: "f: {type: int, from: v.2.o}",
			want: `"v_2":` + orders, hash: -7579094935381414402},
		"ignored list": {file: fileOf("*v.. !n:int !m:int !z:int", "011", "012", "001"), options: ignore("v"),
			want: `"z":1`},
		"ignored leaf": {file: ordersFile, options: ignore("v.list.element.tags"),
			want: `"v":[{"n":null,"o":null},null,{"n":5,"o":{"p":6}}]`, hash: -3920745561886349276},
		"mapped leaf": {file: mapFile, fields: "f: [string]", options: mapTo("v.key_value.key"),
			want: `"f":["a","b"],"k":"a","v":[{"value":null},{"value":5}]`, hash: -8517978828632408809},
		"mapped map": {file: mapFile, fields: "f: string", options: mapTo("v"), want: `{"f":"{\"a\":null,\"b\":5}","k":"a"}`},

		"binary":         {file: fileOf("!v:bytes", "00\xff\x00\xfe"), want: `"v":"/wD+"`},
		"binary in list": {file: fileOf("*v:bytes", "01ok 11\xff"), want: `"v":["b2s=","/w=="]`, hash: -5144446522992692915},
		"unmarked text":  {file: fileOf("!v:bytes", "00é"), want: `"v":"é"`, hash: 4229197208914874677},
		"half": {file: fileOf("*v:half", "01\x00\xbe 11\x01\x00 11\x00\x7e"),
			want: `"v":[-1.5,0.00000005960464477539063,null]`},
		"declared half": {file: fileOf("!v:half", "00\x00\x3c"), fields: "v: double", want: `"v":1`},
		"durations":     {file: durationsFile, want: `"v":"1.5s","w":["-0.02s",null]`, hash: 8797183783477468131},
		"declared durations": {file: durationsFile, fields: "v: string, w: [int]", want: `"v":"1.5s","w":[-20,null]`,
			hash: 3404909891839418841},
		"count of a duration": {file: durationsFile, fields: "v: int",
			want: `"v":1500000,"w":["-0.02s",null]`, hash: 8797183783477468131},
		"long time": {file: fileOf("!v:time", "00129600000000"), want: `"v":"36:00:00"`},
		"intervals": {file: fileOf("*v:interval", "01\x00\x00\x00\x00\x01\x00\x00\x00\xf4\x01\x00\x00 "+
			"11\x02\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00"), want: `"v":["86400.5s","P2M1DT0S"]`},
	} {
		events, err := readAppEvents(t, c.fields, c.file, c.options)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if got := events[0].JSON; got != c.want && got != "{"+c.want+"}" && got != `{"k":"a",`+c.want+"}" {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
		if got := events[0].Content; c.hash != 0 && got != c.hash {
			t.Errorf("%s: the hash is %d, want %d", name, got, c.hash)
		}
	}
}

func TestNumericFieldWarnsOfTheUnit(t *testing.T) {
	parsed, _ := spec.Parse("{app: a, events: {e: {fields: {k: string, v: int}}}, " +
		"entities: {x: {key: k, features: {n: {count: e}}}}}")
	for want, factors := range map[bool]map[string]string{true: nil, false: {"v": "0.001"}} {
		var warnings string
		schema := &AppSchema{Multiply: factors, Warn: func(text string) { warnings += text }}
		if err := schema.Use(&appv1.App{Active: &appv1.AppVersion{Spec: parsed}}, "e"); err != nil {
			t.Fatal(err)
		}
		describe(t, schema.Read, durationsFile, Options{}, func(AppEvent) string { return "" })
		if strings.Contains(warnings, "multiples of 1µs") != want {
			t.Errorf("%v: got %q", factors, warnings)
		}
	}
}

func TestParquetTextThatIsNotUTF8(t *testing.T) {
	for fields, schema := range map[string]string{"v: string": "!v:bytes", "": "!v:text"} {
		file := fileOf(schema, "00\xff")
		if _, err := readAppEvents(t, fields, file, tabular.Options{}); !strings.Contains(fmt.Sprint(err), "--ignore v") {
			t.Errorf("%q: got %v", fields, err)
		}
		if _, err := readAppEvents(t, fields, file, tabular.Options{Ignore: []string{"v"}}); err != nil {
			t.Errorf("%q: %v", fields, err)
		}
	}
}

func TestOtherRowsMakeAColumnBinary(t *testing.T) {
	type row struct {
		K string `parquet:"k"`
		V []byte `parquet:"v"`
	}
	read := func(rows ...row) AppEvent {
		var file strings.Builder
		_ = parquet.Write(&file, rows, parquet.MaxRowsPerRowGroup(1))
		events, err := readAppEvents(t, "", file.String(), tabular.Options{})
		if err != nil {
			t.Fatal(err)
		}
		return events[0]
	}
	text := row{"a", []byte(" ok")}
	alone, mixed := read(text), read(text, row{"b", []byte{0xff}})
	if alone.JSON != `{"k":"a","v":"ok"}` || mixed.JSON != `{"k":"a","v":"IG9r"}` || alone.Content != mixed.Content {
		t.Errorf("got %+v and %+v", alone, mixed)
	}
}

func TestParquetPageWithoutValues(t *testing.T) {
	hadoop := func(page []byte) (stored []byte) {
		for _, part := range [][]byte{page[:2], page[2:]} {
			block := compressWith(pq.Lz4Raw)(part)
			stored = binary.BigEndian.AppendUint32(stored, uint32(len(part)))
			stored = append(binary.BigEndian.AppendUint32(stored, uint32(len(block))), block...)
		}
		return stored
	}
	files := []parquetFile{{codec: pq.Lz4, compress: hadoop}, {codec: pq.Lz4, compress: compressWith(pq.Lz4Raw)}}
	for _, codec := range []pq.CompressionCodec{pq.Snappy, pq.Gzip, pq.Brotli, pq.Zstd, pq.Lz4Raw} {
		files = append(files, parquetFile{codec: codec, compress: compressWith(codec)})
	}
	for _, f := range append(files, parquetFile{emptyPages: true}) {
		f.schema, f.leaves = "?n:int ?v:list. *list. ?element:text", []string{"00", "02 12"}
		got := fmt.Sprint(readAppEvents(t, "n: int", f.String(), tabular.Options{}))
		if !strings.Contains(got, `{"k":"a","v":[null,null]}`) {
			t.Errorf("%s: got %s", f.codec, got)
		}
	}
	_, err := readAppEvents(t, "", parquetFile{codec: pq.LZO}.String(), tabular.Options{})
	if fmt.Sprint(err) != "the Parquet codec LZO is not supported; write the file with Snappy or zstd" {
		t.Errorf("got %v", err)
	}
}

func TestParquetToProtobuf(t *testing.T) {
	delay := func(d time.Duration) proto.Message { return &errdetails.RetryInfo{RetryDelay: durationpb.New(d)} }
	for _, c := range []struct {
		file, field, column string
		want                proto.Message
	}{
		// A repeated field has neither nulls nor nesting.
		{nullsFile, "hours", "v", &accountv1.Account{Hours: []uint32{1, 2}}},
		{nestedFile, "hours", "v.list.element", &accountv1.Account{Hours: []uint32{1, 2, 3}}},
		{ordersFile, "hours", "v.list.element.n", &accountv1.Account{Hours: []uint32{5}}},
		{fileOf("?v:map. *key_value.. !key:text !value:text", "02a", "02b"), "metadata", "v",
			&errdetails.ErrorInfo{Metadata: map[string]string{"a": "b"}}},
		{durationsFile, "retryDelay", "v", delay(1500 * time.Millisecond)},
		{"k,v\na,-36:00:01.5", "retryDelay", "v", delay(-36*time.Hour - 1500*time.Millisecond)},
	} {
		schema, got := Schema{Message: c.want.ProtoReflect().Descriptor()}, c.want.ProtoReflect().New().Interface()
		o := tabular.Options{Map: map[string]string{KeyField: "k", c.field: c.column}}
		result := describe(t, schema.Read, c.file, Options{Options: o}, func(e Event) string {
			return fmt.Sprint(proto.Unmarshal(e.Payload, got))
		})
		if !proto.Equal(got, c.want) {
			t.Errorf("%s: got %v (%s), want %v", c.column, got, result, c.want)
		}
	}
}

// FuzzParquet checks that any file gives an error or valid JSON.
func FuzzParquet(f *testing.F) {
	for _, file := range []string{durationsFile, ordersFile, nestedFile, mapFile} {
		f.Add(file)
	}
	f.Fuzz(func(t *testing.T, file string) {
		for _, fields := range [][]tabular.Field{nil, {{Name: "v", List: true}}} {
			table, err := tabular.Open(t.Context(), strings.NewReader(file), fields, tabular.Options{})
			if err != nil {
				continue
			}
			table.Keep(true)
			for r, err := range table.Rows() {
				if err != nil || r.Line > 100 {
					break
				}
				kept, hashed := r.Kept(nil, nil)
				for _, m := range append(kept, hashed...) {
					if r.Err == nil && !table.IsJSON() && !json.Valid([]byte(m.JSON)) {
						t.Errorf("%s is %q", m.Name, m.JSON)
					}
				}
			}
		}
	})
}
