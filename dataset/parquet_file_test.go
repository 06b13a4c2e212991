package dataset

import (
	"encoding/binary"
	"slices"
	"strconv"
	"strings"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	pq "github.com/parquet-go/parquet-go/format"
)

// parquetFile builds the layouts that the library's writer cannot. It has one row, whose column k is "a".
type parquetFile struct {
	// schema has a word for each further element, in preorder: ?, ! or * for its repetition, the name, and after a colon
	// its type. A group ends with a dot for each child.
	schema string
	// leaves has a word for each value of each leaf: its repetition and definition levels, then any value.
	leaves      []string
	arrowSchema string
	codec       pq.CompressionCodec
	compress    func([]byte) []byte
	// emptyPages starts each column with a page without rows.
	emptyPages bool
}

func schemaElement(word string) pq.SchemaElement {
	name, typ, _ := strings.Cut(strings.TrimRight(word[1:], "."), ":")
	repetition := pq.FieldRepetitionType(strings.Index("!?*", word[:1]))
	e := pq.SchemaElement{Name: name, RepetitionType: thrift.New(repetition)}
	if children := strings.Count(word, "."); children > 0 {
		e.NumChildren = thrift.New(int32(children))
	}
	converted := map[string]deprecated.ConvertedType{
		"list": deprecated.List, "map": deprecated.Map, "pairs": deprecated.MapKeyValue, "text": deprecated.UTF8,
		"interval": deprecated.Interval, "time": deprecated.TimeMicros,
	}
	e.ConvertedType.V, e.ConvertedType.Valid = converted[typ]
	switch typ {
	case "int", "time":
		e.Type = thrift.New(pq.Int64)
	case "text", "bytes":
		e.Type = thrift.New(pq.ByteArray)
	case "half":
		e.Type, e.TypeLength = thrift.New(pq.FixedLenByteArray), thrift.New[int32](2)
		e.LogicalType.Value = &pq.Float16Type{}
	case "interval":
		e.Type, e.TypeLength = thrift.New(pq.FixedLenByteArray), thrift.New[int32](12)
	}
	return e
}

func (f parquetFile) page(typ pq.Type, leaf string) []byte {
	var repetitions, definitions, values []byte
	var h pq.DataPageHeaderV2
	for word := range strings.FieldsSeq(leaf) {
		const runOfOne = 2
		repetitions, definitions = append(repetitions, runOfOne, word[0]-'0'), append(definitions, runOfOne, word[1]-'0')
		h.NumValues++
		switch value := word[2:]; {
		case value == "":
			h.NumNulls++
		case typ == pq.Int64:
			n, _ := strconv.ParseInt(value, 10, 64)
			values = binary.LittleEndian.AppendUint64(values, uint64(n))
		case typ == pq.ByteArray:
			values = append(binary.LittleEndian.AppendUint32(values, uint32(len(value))), value...)
		default:
			values = append(values, value...)
		}
	}
	h.NumRows = min(1, h.NumValues)
	h.RepetitionLevelsByteLength, h.DefinitionLevelsByteLength = 2*h.NumValues, 2*h.NumValues
	plain := slices.Concat(repetitions, definitions, values)
	stored := plain
	if f.compress != nil && len(values) > 0 {
		stored = slices.Concat(repetitions, definitions, f.compress(values))
	}
	return append(thriftOf(&pq.PageHeader{Type: pq.DataPageV2, DataPageHeaderV2: thrift.New(h),
		UncompressedPageSize: int32(len(plain)), CompressedPageSize: int32(len(stored))}), stored...)
}

func thriftOf(v any) []byte {
	data, _ := thrift.Marshal(new(thrift.CompactProtocol), v)
	return data
}

func (f parquetFile) String() string {
	footer := pq.FileMetaData{Schema: []pq.SchemaElement{schemaElement("!row")}, NumRows: 1,
		KeyValueMetadata: []pq.KeyValue{{Key: "ARROW:schema", Value: f.arrowSchema}}}
	group, data, leaves := pq.RowGroup{NumRows: 1}, []byte("PAR1"), append([]string{"00a"}, f.leaves...)
	var columns int32
	for word := range strings.FieldsSeq("!k:text " + f.schema) {
		e := schemaElement(word)
		footer.Schema = append(footer.Schema, e)
		columns += 1 - e.NumChildren.V
		if e.Type.Valid {
			page := f.page(e.Type.V, leaves[len(group.Columns)])
			if f.emptyPages {
				page = append(f.page(e.Type.V, ""), page...)
			}
			group.Columns = append(group.Columns, pq.ColumnChunk{MetaData: pq.ColumnMetaData{
				Type: e.Type.V, Codec: f.codec, DataPageOffset: int64(len(data)), TotalCompressedSize: int64(len(page))}})
			data = append(data, page...)
		}
	}
	footer.Schema[0].NumChildren, footer.RowGroups = thrift.New(columns), []pq.RowGroup{group}
	encoded := thriftOf(&footer)
	return string(binary.LittleEndian.AppendUint32(append(data, encoded...), uint32(len(encoded)))) + "PAR1"
}

func fileOf(schema string, leaves ...string) string {
	return parquetFile{schema: schema, leaves: leaves}.String()
}

func compressWith(codec pq.CompressionCodec) func([]byte) []byte {
	return func(page []byte) []byte {
		stored, _ := parquet.LookupCompressionCodec(codec).Encode(nil, page)
		return stored
	}
}
