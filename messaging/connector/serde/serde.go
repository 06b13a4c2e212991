// Package serde decodes the keys and values that Kafka's common serializers write into plain JSON.
package serde

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"
)

// maxJSONBytes bounds the work for one record. No larger result fits into a message.
const maxJSONBytes = 1 << 20

// Format is the encoding of a source's keys or values.
type Format string

// Formats. The zero value means Raw.
const (
	Raw            Format = "raw"
	SchemaRegistry Format = "schema-registry"
	Connect        Format = "connect"
)

// Decodes reports whether the format changes the bytes.
func (f Format) Decodes() bool { return f != "" && f != Raw }

// Check returns an error unless the format is usable with the registry, which may be nil.
func (f Format) Check(r *Registry) error {
	switch {
	case f == SchemaRegistry && r == nil:
		return errors.New("schema-registry needs kafka.schema_registry.url")
	case f.Decodes() && f != SchemaRegistry && f != Connect:
		return fmt.Errorf("want %s, %s or %s", Raw, SchemaRegistry, Connect)
	}
	return nil
}

// Decode returns JSON, or nil for null. Raw data is unchanged. schemaID is the record's schema id header, if any.
// Only [ErrUnavailable] and [ErrUnknownSchema] may go away on a retry.
func (f Format) Decode(ctx context.Context, r *Registry, data, schemaID []byte) (text []byte, err error) {
	switch {
	case data == nil || !f.Decodes():
		return data, nil
	case f == Connect:
		text, err = decodeConnect(data)
	default:
		text, err = r.decode(ctx, data, schemaID)
	}
	if err != nil || string(text) == "null" {
		return nil, err
	}
	return text, nil
}

// Key turns decoded JSON into a key. A string loses its quotes, and an object with one field becomes that field.
func Key(text []byte) string {
	var fields map[string]json.RawMessage
	if json.Unmarshal(text, &fields) == nil && len(fields) == 1 {
		for _, only := range fields {
			text = only
		}
	}
	var key string
	if json.Unmarshal(text, &key) == nil {
		return key
	}
	return string(text)
}

func checkJSON(data []byte) ([]byte, error) {
	var compact bytes.Buffer
	if !utf8.Valid(data) || json.Compact(&compact, data) != nil {
		return nil, errors.New("the data is not valid JSON")
	}
	return compact.Bytes(), nil
}

func marshal(v any) ([]byte, error) {
	var text bytes.Buffer
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	return bytes.TrimSuffix(text.Bytes(), []byte("\n")), err
}
