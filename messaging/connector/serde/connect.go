package serde

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"
)

// connectSchema is a schema as Kafka Connect's JsonConverter writes it.
type connectSchema struct {
	Name, Field         string
	Parameters          struct{ Scale json.Number }
	Fields              []*connectSchema
	Items, Keys, Values *connectSchema

	byField map[string]*connectSchema
}

// decodeConnect returns the payload of an envelope.
func decodeConnect(data []byte) ([]byte, error) {
	var envelope map[string]json.RawMessage
	if !utf8.Valid(data) || json.Unmarshal(data, &envelope) != nil || len(envelope) != 2 || envelope["schema"] == nil ||
		envelope["payload"] == nil {
		return nil, errors.New(`the data is not a JSON object with only "schema" and "payload"; ` +
			"use the format raw if the converter has schemas.enable=false")
	}
	var schema *connectSchema
	if json.Unmarshal(envelope["schema"], &schema) != nil {
		return nil, errors.New("the envelope's schema is not a Kafka Connect schema")
	}
	var payload any
	d := json.NewDecoder(bytes.NewReader(envelope["payload"]))
	d.UseNumber()
	if err := d.Decode(&payload); err != nil {
		return nil, err
	}
	payload, err := schema.convert(payload)
	if err != nil {
		return nil, err
	}
	return marshal(payload)
}

// convert replaces the values of logical types in place.
func (s *connectSchema) convert(value any) (_ any, err error) {
	if s == nil {
		return value, nil
	}
	switch v := value.(type) {
	case json.Number:
		if n, err := v.Int64(); err == nil && temporals[s.Name].unit != 0 {
			return temporals[s.Name].format(n), nil
		}
	case string:
		if s.Name == connectDecimal {
			return base64Decimal(v, s.Parameters.Scale)
		}
	case []any:
		for i := 0; i < len(v) && err == nil; i++ {
			v[i], err = s.element(v[i])
		}
	case map[string]any:
		if unscaled, ok := v["value"].(string); ok && s.Name == variableDecimal {
			scale, _ := v["scale"].(json.Number)
			return base64Decimal(unscaled, scale)
		}
		for name := range v {
			if v[name], err = s.member(name).convert(v[name]); err != nil {
				break
			}
		}
	}
	return value, err
}

// element converts an item of an array, or an entry of a map whose keys are not strings.
func (s *connectSchema) element(value any) (_ any, err error) {
	pair, _ := value.([]any)
	if s.Keys == nil || len(pair) != 2 {
		return s.Items.convert(value)
	}
	if pair[0], err = s.Keys.convert(pair[0]); err == nil {
		pair[1], err = s.Values.convert(pair[1])
	}
	return pair, err
}

func (s *connectSchema) member(name string) *connectSchema {
	if s.Values != nil {
		return s.Values
	}
	if s.byField == nil {
		s.byField = map[string]*connectSchema{}
		for _, f := range s.Fields {
			if f != nil {
				s.byField[f.Field] = f
			}
		}
	}
	return s.byField[name]
}

func base64Decimal(text string, scale json.Number) (any, error) {
	unscaled, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil, fmt.Errorf("a decimal is not base64: %w", err)
	}
	n, err := scale.Int64()
	if err != nil {
		return nil, errors.New("a decimal has no scale")
	}
	return decimal(unscaled, n)
}
