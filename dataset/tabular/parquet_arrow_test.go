package tabular

import (
	"encoding/base64"
	"testing"

	"github.com/parquet-go/parquet-go/format"
)

// FuzzArrowUnits checks that the work is bounded by the size of the schema.
func FuzzArrowUnits(f *testing.F) {
	// In this schema, both fields are their own children.
	f.Add([]byte("\x00\x00\x00\x00\x14\x00\x00\x00" +
		"\x10\x00\x08\x00\x00\x00\x04\x00\x04\x00\x00\x00\x00\x00\x04\x00" +
		"\x10\x00\x00\x00\x04\x00\x00\x00\x18\x00\x00\x00\x04\x00\x00\x00" +
		"\x02\x00\x00\x00\xf4\xff\xff\xff\xf0\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, schema []byte) {
		units := arrowUnits([]format.KeyValue{{Key: "ARROW:schema", Value: base64.StdEncoding.EncodeToString(schema)}})
		if len(units) > len(schema) {
			t.Errorf("%d units in %d bytes", len(units), len(schema))
		}
	})
}
