package tabular

import (
	"bytes"
	"encoding/binary"
	"math"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"
	"github.com/parquet-go/parquet-go/deprecated"
)

type typedRow struct {
	K        string
	Optional *string
	Micros   int64 `parquet:",timestamp(microsecond)"`
	Local    int64 `parquet:",timestamp(millisecond:local)"`
	Spark    deprecated.Int96
	Day      int32   `parquet:",date"`
	Decimal  int64   `parquet:",decimal(3:18)"`
	Wide     [9]byte `parquet:",decimal(2:20)"`
	Unsigned uint64
	Float    float32
	Double   float64
	Tags     []string `parquet:",list"`
	Card     struct{ Last4 string }
}

var typedRows = []typedRow{{
	K: "1", Optional: new("x"), Micros: 1684333800000001, Local: 1684333800000, Spark: deprecated.Int96{1e9, 0, 2460082},
	Day: 19494, Decimal: -1250, Wide: [9]byte{255, 255, 255, 255, 255, 255, 255, 255, 254}, Unsigned: math.MaxUint64,
	Float: 19.99, Double: math.NaN(), Tags: []string{"a", "b"}, Card: struct{ Last4 string }{"0011"},
}, {K: "2", Double: 11}}

func parquetOf[T any](rows []T) string {
	var out bytes.Buffer
	_ = parquet.Write(&out, rows, parquet.MaxRowsPerRowGroup(1), parquet.Compression(&parquet.Snappy))
	return out.String()
}

func TestParquetTypes(t *testing.T) {
	file := parquetOf(typedRows)
	for column, want := range map[string]string{
		"Optional": "1:x|2:", "Micros": "1:2023-05-17T14:30:00.000001Z|2:1970-01-01T00:00:00Z",
		"Local": "1:2023-05-17 14:30:00|2:1970-01-01 00:00:00", "Spark": "1:2023-05-17T00:00:01Z|2:-4713-11-24T00:00:00Z",
		"Day": "1:2023-05-17|2:1970-01-01", "Decimal": "1:-1.250|2:0.000", "Wide": "1:-0.02|2:0.00",
		"Unsigned": "1:18446744073709551615|2:0", "Float": "1:19.99|2:0", "Double": "1:|2:11", "Tags": `1:["a","b"]|2:`,
		"card.last4": "1:0011|2:",
	} {
		check(t, file, Options{Map: map[string]string{"v": column}}, withLine, want)
	}
	check(t, gzipOf(file), Options{Map: map[string]string{"v": "Decimal"}}, asAmount, "-1.250|0.000")
}

func TestParquetLimits(t *testing.T) {
	type row struct{ K, V string }
	withFooter := func(footer string) string {
		return string(binary.LittleEndian.AppendUint32([]byte(parquetMagic+footer), uint32(len(footer)))) + "PAR1"
	}
	for file, want := range map[string]string{
		parquetOf([]row{{"1", "a"}})[:50]:                         "footer is missing",
		parquetOf([]row{{"1", strings.Repeat("x", maxRowBytes)}}): "line 1: the row is longer than 1 MiB",
		withFooter("\x15\x02\x19\xfc\xff\xff\xff\xff\x07"):        "corrupt", // a schema of 2^31 elements
		withFooter(strings.Repeat("\x1c", 1<<20)):                 "corrupt", // nested structs
	} {
		check(t, file, Options{}, asID, "!"+want)
	}
}

// paddingCodec compresses more than the page that the writer declares.
type paddingCodec struct{ compress.Codec }

func (c paddingCodec) Encode(dst, src []byte) ([]byte, error) {
	return c.Codec.Encode(dst, append(bytes.Clone(src), make([]byte, 1<<16)...))
}

func TestParquetPageLargerThanDeclared(t *testing.T) {
	type row struct {
		K     string `parquet:",dict"`
		V     *string
		Empty *string `parquet:",dict"`
	}
	codecs := []compress.Codec{&parquet.Snappy, &parquet.Gzip, &parquet.Brotli, &parquet.Zstd, &parquet.Lz4Raw}
	for _, codec := range codecs {
		for version := 1; version <= 2; version++ {
			for want, codec := range map[string]compress.Codec{"a": codec, "!larger than its header": paddingCodec{codec}} {
				var file bytes.Buffer
				err := parquet.Write(&file, []row{{K: "1", V: new("a")}}, parquet.Compression(codec),
					parquet.DataPageVersion(version))
				if err != nil {
					t.Fatal(err)
				}
				check(t, file.String(), Options{}, asID, want)
			}
		}
	}
}

// A corrupt file may give other values, because few writers add checksums, but it must not crash or hang the reader.
func TestParquetWithAnyByteCorrupt(t *testing.T) {
	file, failures := parquetOf(typedRows[:1]), 0
	for i := range 2 * len(file) {
		corrupt := []byte(file)
		corrupt[i/2] ^= []byte{0x02, 0xf0}[i%2]
		table, err := Open(t.Context(), bytes.NewReader(corrupt), nil, Options{})
		if err == nil {
			for _, err = range table.Rows() {
			}
		}
		if err != nil {
			failures++
		}
	}
	if failures < len(file)/2 {
		t.Errorf("only %d of %d corruptions were reported", failures, 2*len(file))
	}
}
