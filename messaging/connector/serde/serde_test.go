package serde

import (
	"encoding/binary"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/granary-dev/granary/messaging/connector/push"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func long(n int64) string      { return string(binary.AppendVarint(nil, n)) }
func sized(text string) string { return long(int64(len(text))) + text }

func logical(typ, name string) string { return fmt.Sprintf(`{"type":%q,"logicalType":%q}`, typ, name) }

const (
	cents  = `{"type":"bytes","logicalType":"decimal","precision":30,"scale":2}`
	linked = `{"type":"record","name":"L","fields":[{"name":"n","type":["null",` + cents + `]},
		{"name":"next","type":["null","L"]}]}`
)

// The data is encoded by hand, after the Avro specification.
var avroCases = []struct{ schema, data, want string }{
	{`"long"`, long(9007199254740993), `9007199254740993`},
	{`"float"`, "\xcd\xcc\xcc\x3d", `0.1`},
	{`"double"`, "\x00\x00\x00\x00\x00\x00\xf0\xff", `"-Infinity"`},
	{`"string"`, sized("<é>"), `"<é>"`},
	{`"bytes"`, "\xff\x00", `"/wA="`},
	{`["null","bytes"]`, long(1) + sized(""), `""`},
	{`["null","string","int"]`, long(2) + long(-4), `-4`},
	{`{"type":"enum","name":"E","symbols":["A","B"]}`, long(1), `"B"`},
	{`{"type":"map","values":` + logical("int", "date") + `}`, long(1) + sized("d") + long(-1) + long(0),
		`{"d":"1969-12-31"}`},
	{`{"type":"array","items":` + cents + `}`, long(2) + sized("\x04\xe2") + sized("\xfb") + long(0), `[12.50,-0.05]`},
	{`{"type":"fixed","name":"F","size":2,"logicalType":"decimal","precision":4,"scale":1}`, "\xff\x00", `-25.6`},
	{`[` + logical("bytes", "big-decimal") + `]`, long(0) + sized(sized("\x07")+long(-2)), `700`},
	{linked, long(0) + long(1) + long(1) + sized("\x01") + long(0), `{"n":null,"next":{"n":0.01,"next":null}}`},
	{logical("long", "timestamp-millis"), long(-1), `"1969-12-31T23:59:59.999Z"`},
	{logical("long", "timestamp-micros"), long(1<<63 - 1), `9223372036854775807`},
	{logical("long", "local-timestamp-nanos"), long(1), `"1970-01-01T00:00:00.000000001"`},
	{logical("int", "time-millis"), long(3_600_500), `"01:00:00.5"`},
	{logical("long", "unknown"), long(5), `5`},
	{`{"type":"long","connect.name":"io.debezium.time.MicroTimestamp"}`, long(1e15), `"2001-09-09T01:46:40Z"`},
	{`{"type":"record","name":"V","connect.name":"` + variableDecimal + `","fields":[{"name":"scale","type":"int"},
		{"name":"value","type":"bytes"}]}`, long(1) + sized("\x0f"), `1.5`},
	{`{"type":"fixed","name":"U","size":16,"logicalType":"uuid"}`, strings.Repeat("\xab", 16),
		`"abababab-abab-abab-abab-abababababab"`},
	{`{"type":"fixed","name":"D","size":12,"logicalType":"duration"}`, "\x01\x00\x00\x00\x02\x00\x00\x00\x03\x00\x00\x00",
		`{"days":2,"milliseconds":3,"months":1}`},
}

func TestAvro(t *testing.T) {
	for _, c := range avroCases {
		d := must(newAvroDecoder([]string{c.schema}))
		if got, err := d.decode([]byte(c.data)); string(got) != c.want {
			t.Errorf("%s: got %s, %v; want %s", c.schema, got, err, c.want)
		}
		for _, damaged := range []string{c.data[:len(c.data)-1], c.data + "\x00"} {
			if got, err := d.decode([]byte(damaged)); err == nil && c.schema != `"bytes"` {
				t.Errorf("%s: %q became %s", c.schema, damaged, got)
			}
		}
	}
	if got, err := must(newAvroDecoder([]string{`"string"`})).decode([]byte(sized("\xff"))); err == nil {
		t.Errorf("invalid UTF-8 became %s", got)
	}
}

func TestAvroExpansionIsBounded(t *testing.T) {
	schema := `{"type":"record","name":"R0","fields":[]}`
	for i := range 40 {
		schema = fmt.Sprintf(`{"type":"record","name":"R%d","fields":[{"name":"%s","type":%s},{"name":"b","type":"R%d"}]}`,
			i+1, strings.Repeat("a", 100), schema, i)
	}
	if _, err := must(newAvroDecoder([]string{schema})).decode(nil); !errors.Is(err, errTooLarge) {
		t.Errorf("got %v", err)
	}
}

const connectOrder = `{"schema":{"type":"struct","fields":[
	{"field":"total","type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}},
	{"field":"tax","type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}},
	{"field":"rate","type":"struct","name":"io.debezium.data.VariableScaleDecimal"},
	{"field":"at","type":"array","items":{"type":"int64","name":"org.apache.kafka.connect.data.Timestamp"}},
	{"field":"due","type":"map","keys":{"type":"string"},"values":{"type":"int32","name":"io.debezium.time.Date"}},
	{"field":"by","type":"map","keys":{"type":"int32","name":"io.debezium.time.Date"},"values":{"type":"string"}}]},
	"payload":{"id":9007199254740993,"total":"BOI=","tax":1.10,"rate":{"scale":3,"value":"/w=="},"at":[1000,null],
	"due":{"a":1},"by":[[2,"x"]]}}`

func TestConnect(t *testing.T) {
	for data, want := range map[string]string{
		connectOrder: `{"at":["1970-01-01T00:00:01Z",null],"by":[["1970-01-03","x"]],"due":{"a":"1970-01-02"},` +
			`"id":9007199254740993,"rate":-0.001,"tax":1.10,"total":12.50}`,
		`{"schema":{"type":"string"},"payload":"a"}`: `"a"`,
		`{"schema":null,"payload":null}`:             ``,
	} {
		if got, err := Connect.Decode(t.Context(), nil, []byte(data), nil); err != nil || string(got) != want {
			t.Errorf("got %s, %v; want %s", got, err, want)
		}
	}
	for _, data := range []string{``, `{"payload":1}`, `{"schema":null,"payload":1,"id":2}`, `{"schema":1,"payload":1}`,
		strings.Replace(connectOrder, "BOI=", "?", 1), strings.Replace(connectOrder, `"2"`, `"99999999"`, 1)} {
		if got, err := Connect.Decode(t.Context(), nil, []byte(data), nil); err == nil {
			t.Errorf("%s became %s", data, got)
		}
	}
}

func TestKey(t *testing.T) {
	for text, want := range map[string]string{``: ``, `"a"`: `a`, `12`: `12`, `{"id":"a"}`: `a`, `{"id":9}`: `9`,
		`{"a":1,"b":2}`: `{"a":1,"b":2}`} {
		if got := Key([]byte(text)); got != want {
			t.Errorf("%s became %s, want %s", text, got, want)
		}
	}
}

func TestRegistry(t *testing.T) {
	type object = map[string]any
	reference := func(subject string) object { return object{"name": subject, "subject": subject, "version": 1} }
	schemas := map[string]object{
		"/schemas/ids/1": {"schema": `{"type":"record","name":"Order","fields":[{"name":"a","type":"Money"},
			{"name":"b","type":"Line"}]}`, "references": []object{reference("line"), reference("money")}},
		"/subjects/line/versions/1": {"schema": `{"type":"record","name":"Line","fields":[{"name":"c","type":"Money"}]}`,
			"references": []object{reference("money")}},
		"/subjects/money/versions/1": {"schema": `{"type":"record","name":"Money",
			"fields":[{"name":"n","type":` + cents + `}]}`},
		"/schemas/ids/2": {"schema": `{}`, "schemaType": "JSON"},
		"/schemas/ids/3": {"schema": `syntax = "proto3";`, "schemaType": "PROTOBUF"},
		"/schemas/ids/4": {"schema": `{"type":`},

		"/schemas/guids/61616161-6161-6161-6161-616161616161": {"schema": `"int"`},
	}
	var status atomic.Int32
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch user, password, _ := r.BasicAuth(); {
		case user+":"+password != "u:pw" && r.Header.Get("Authorization") != "Bearer pw":
			w.WriteHeader(http.StatusUnauthorized)
		case status.Load() != 0:
			w.Header().Set("Location", "/schemas/ids/2")
			http.Error(w, "{}", int(status.Load()))
		case schemas[r.URL.Path] == nil:
			http.Error(w, `{"error_code":40403}`, http.StatusNotFound)
		default:
			_ = json.NewEncoder(w).Encode(schemas[r.URL.Path])
		}
	}))
	defer server.Close()
	secret, ca := t.TempDir()+"/secret", t.TempDir()+"/ca"
	must(0, os.WriteFile(secret, []byte("pw\n"), 0o600))
	must(0, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	const id, order = "\x00\x00\x00\x00", "\x00\x00\x00\x00\x01\x02\x01\x02\x02"
	for _, c := range []*RegistryConfig{{User: "u", PasswordFile: secret}, {TokenFile: secret}} {
		c.URL, c.TLS = server.URL, push.TLS{CAFile: ca}
		r := must(NewRegistry(c))
		expect := func(data string, header []byte, want string) {
			t.Helper()
			got, err := SchemaRegistry.Decode(t.Context(), r, []byte(data), header)
			if !strings.Contains(fmt.Sprint(string(got), err), want) ||
				errors.Is(err, ErrUnavailable) != (want == "unavailable") {
				t.Errorf("%q: got %s, %v; want %s", data, got, err, want)
			}
		}
		for _, code := range []int32{200, 307, 403, 404, 503} {
			status.Store(code)
			expect(order, nil, "unavailable")
		}
		status.Store(0)
		expect(order, nil, `{"a":{"n":0.01},"b":{"c":{"n":0.02}}}`)
		expect(id+"\x02"+`{"n": 1.10}`, nil, `{"n":1.10}`)
		expect(id+"\x02{", nil, "not valid JSON")
		expect(id+"\x03\x00", nil, "PROTOBUF is not supported")
		expect(id+"\x04", nil, "schema 4: ")
		expect(id+"\x05", nil, ErrUnknownSchema.Error())
		expect(`{"plain":1}`, nil, "does not start with a Schema Registry id")
		expect(long(21), []byte("\x01"+strings.Repeat("a", 16)), "21")
		status.Store(503)
		expect(order, nil, "0.01")
	}
}

func FuzzDecode(f *testing.F) {
	var decoders []decoder
	for i, c := range avroCases {
		decoders = append(decoders, must(newAvroDecoder([]string{c.schema})).decode)
		f.Add(uint8(i), []byte(c.data))
	}
	f.Add(uint8(len(decoders)), []byte(connectOrder))
	decoders = append(decoders, decodeConnect)
	f.Fuzz(func(t *testing.T, i uint8, data []byte) {
		if text, err := decoders[int(i)%len(decoders)](data); err == nil && !json.Valid(text) {
			t.Errorf("%q became %q", data, text)
		}
	})
}
