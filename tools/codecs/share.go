//go:build ignore

package main

import (
	"errors"
	"go/format"
	"regexp"
	"strings"
)

const decodeImport = `decode "github.com/granary-dev/granary/proto/internal/decode"`

// varintLoop is the loop that vtprotobuf writes for every varint. It captures the variable and its type.
const varintLoop = `for shift := uint\(0\); ; shift \+= 7 { if shift >= 64 { return protohelpers.ErrIntOverflow } ` +
	`if iNdEx >= l { return io.ErrUnexpectedEOF } b := dAtA\[iNdEx\] iNdEx\+\+ ` +
	`(\S+) \|= (\S+)\(b&0x7F\) << shift if b < 0x80 { break } }`

// rewrites replace the steps that vtprotobuf repeats with calls of package decode, in this order. A space in a pattern
// stands for any white space.
var rewrites = []struct{ pattern, replacement string }{
	{`(\(dAtA \[\]byte\)) error { (l := len\(dAtA\))`, "$1 (err error) {\n$2"},
	{`var wire uint64 ` + varintLoop + ` fieldNum := int32\(wire >> 3\) wireType := int\(wire & 0x7\) ` +
		`if wireType == 4 { return fmt.Errorf\("proto: (\w+): .*\) } if fieldNum <= 0 { return .* }`,
		"fieldNum, wireType, next, err := decode.Tag(dAtA, iNdEx, \"$3\")\nif err != nil {\nreturn err\n}\niNdEx = next"},
	{`var (?:stringLen|msglen|byteLen|packedLen) \w+ ` + varintLoop + `(?: intStringLen := int\(stringLen\))? ` +
		`if \w+ < 0 { return \S+ } postIndex := iNdEx \+ \w+ if postIndex < 0 { return \S+ } ` +
		`if postIndex > l { return \S+ }`,
		"var postIndex int\nif iNdEx, postIndex, err = decode.Delimited(dAtA, iNdEx); err != nil {\nreturn err\n}"},
	{`\b(intStringLen|packedLen)\b`, "(postIndex - iNdEx)"},
	{varintLoop, "var varint uint64\n" +
		"if varint, iNdEx, err = decode.Varint(dAtA, iNdEx); err != nil {\nreturn err\n}\n$1 = $2(varint)"},
	{`iNdEx = preIndex skippy, err := protohelpers.Skip\(dAtA\[iNdEx:\]\) if err != nil { return err } ` +
		`if .* { return \S+ } if .* { return \S+ } m.unknownFields = .* iNdEx \+= skippy`,
		"if iNdEx, err = decode.Unknown(dAtA, preIndex, &m.unknownFields); err != nil {\nreturn err\n}"},
	{`fmt.Errorf\("proto: wrong wireType = %d for field (\w+)", wireType\)`, `decode.WrongType(wireType, "$1")`},
	// A field that is not packed has one wire type, which the same call can check.
	{`if wireType != 2 { return decode.WrongType\((.*)\) } (var postIndex int) (if .*)Delimited\(dAtA, iNdEx`,
		"$2\n${3}DelimitedField(dAtA, iNdEx, $1"},
	{`if wireType != 0 { return decode.WrongType\((.*)\) } (?:m.\w+ = 0 )?((?:var v \S+ )?var varint uint64) ` +
		`(if .*)Varint\(dAtA, iNdEx`, "$2\n${3}VarintField(dAtA, iNdEx, $1"},
	// The most common fields take one call.
	{`var varint uint64 if varint, iNdEx, err = decode.VarintField(.*) return err } (m.\w+) = (\w+)\(varint\)`,
		"if $2, iNdEx, err = decode.Int[$3]$1\nreturn err\n}"},
	{`var postIndex int if iNdEx, postIndex, err = decode.DelimitedField(.*) return err } ` +
		`(m.\w+) = string\(dAtA\[iNdEx:postIndex\]\) iNdEx = postIndex`,
		"if $2, iNdEx, err = decode.String$1\nreturn err\n}"},
	{`var postIndex int if iNdEx, postIndex, err = decode.DelimitedField(.*) return err } var stringValue string ` +
		`if .* { stringValue = .* } (m.\w+) = stringValue iNdEx = postIndex`,
		"if $2, iNdEx, err = decode.AliasedString$1\nreturn err\n}"},
	{`(if m.\w+ { i--) if m.\w+ { (dAtA\[i\] = 1) } else { dAtA\[i\] = 0 }`, "$1\n$2"},
	// A message without fields has no use for the wire type, and nothing calls MarshalToVT.
	{`wireType(, next, err := .* if err != nil { return err } iNdEx = next switch fieldNum { default:)`, "_$1"},
	{`func \(m \*\w+\) MarshalToVT\(.* { size := m.SizeVT\(\) return .* }`, ""},
	{`fmt "fmt"`, decodeImport},
}

// shareSteps rewrites a generated file. It fails if the generator's output has changed so that a pattern misses: the
// compiler then reports the use of fmt, or this function the remaining loop.
func shareSteps(source string) (string, error) {
	for _, r := range rewrites {
		pattern := regexp.MustCompile(strings.ReplaceAll(r.pattern, " ", `\s+`))
		source = pattern.ReplaceAllString(source, r.replacement)
	}
	if strings.Contains(source, "shift += 7") {
		return "", errors.New("vtprotobuf writes a varint loop that tools/codecs/share.go does not know")
	}
	if !strings.Contains(source, "unsafe.") {
		source = strings.Replace(source, `unsafe "unsafe"`, "", 1)
	}
	formatted, err := format.Source([]byte(source))
	return string(formatted), err
}
