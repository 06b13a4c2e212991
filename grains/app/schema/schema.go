// Package schema describes app files to editors, as a JSON Schema.
//
// It has the keys that package spec accepts, and the tests of spec compare the two. Names that refer to other parts of
// a file, expressions and the ranges of durations are left to the parser.
package schema

import (
	"bytes"
	"encoding/json"
)

// JSON returns the schema. It uses draft 7, which editors support best.
func JSON() []byte {
	root := file().
		with("$schema", "http://json-schema.org/draft-07/schema#").
		with("title", "Granary app")
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	_ = encoder.Encode(root) // it holds only JSON values
	return out.Bytes()
}

// node is a schema or a part of one.
type node map[string]any

// keys has the schema of each key of a mapping.
type keys map[string]node

// needs lists for some keys the others that must accompany them.
type needs map[string][]string

func (n node) with(keyword string, value any) node {
	n[keyword] = value
	return n
}

func (n node) doc(description string) node { return n.with("description", description) }

func (n node) nonEmpty() node { return n.with("minProperties", 1) }

func (n node) orNull() node { return n.with("type", []any{n["type"], "null"}) }

func (n node) exactlyOneOf(names ...string) node {
	var choices []node
	for _, name := range names {
		choices = append(choices, node{"required": []string{name}})
	}
	return n.with("oneOf", choices)
}

// object is a mapping with known keys.
func object(known keys, required ...string) node {
	n := node{"type": "object", "properties": known, "additionalProperties": false}
	if len(required) > 0 {
		n["required"] = required
	}
	return n
}

func mapOf(value node) node { return node{"type": "object", "additionalProperties": value} }

// named is a mapping whose keys declare names.
func named(value node, limit int) node {
	return mapOf(value).
		with("maxProperties", limit).
		with("propertyNames", node{"pattern": `^[A-Za-z][A-Za-z0-9_]{0,63}$`})
}

func listOf(item node) node { return node{"type": "array", "items": item} }

func anyOf(choices ...node) node { return node{"anyOf": choices} }

func oneOrMore(item node) node { return anyOf(item, listOf(item).with("minItems", 1)) }

func zeroOrMore(item node) node { return anyOf(item, listOf(item)) }

// text allows every scalar, because the parser reads an unquoted 404 or true as text.
func text() node { return node{"type": []string{"string", "number", "boolean"}} }

func reference() node { return node{"type": "string"} }

func flag() node { return node{"type": "boolean"} }

func enum(values ...any) node { return node{"enum": values} }

func integer(low, high int) node { return node{"type": "integer", "minimum": low, "maximum": high} }

func number(low, high float64) node { return node{"type": "number", "minimum": low, "maximum": high} }

func duration() node {
	return node{
		"type":     "string",
		"pattern":  `^(\d+d|[\d.]+(h|m|s|ms|us|µs|ns))+$`,
		"examples": []string{"30s", "10m", "12h", "7d"},
		// VS Code and yaml-language-server show this in place of the pattern.
		"patternErrorMessage": "Write a duration such as 30s, 10m, 12h or 7d.",
	}
}
