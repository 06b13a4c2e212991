package columns

import (
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/tidwall/gjson"

	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// Fingerprint stands for a value of an event that has no copy yet. Its lowest bit marks a text that is no integer.
type Fingerprint uint32

// AnyValue is the fingerprint of what may equal every value.
const AnyValue Fingerprint = 0

// FingerprintOf returns that of the value in an equality.
func FingerprintOf(e *scanv1.Equality) Fingerprint { return fingerprint(e.Text) }

func fingerprint(text []byte) Fingerprint {
	f := Fingerprint(xxhash.Sum64(text)) | 1
	if isInteger(text) {
		return f - 1
	}
	return f
}

// AppendFingerprints appends those of the values at some paths in an event's JSON.
func AppendFingerprints(dst []Fingerprint, json []byte, paths []*scanv1.Path) []Fingerprint {
	event := gjson.ParseBytes(json)
	if !event.IsObject() {
		return append(dst, AnyValue)
	}
	for _, p := range paths {
		dst = appendFingerprints(dst, event, p.Steps)
	}
	return dst
}

// appendFingerprints covers each occurrence of a repeated member.
func appendFingerprints(dst []Fingerprint, value gjson.Result, steps []string) []Fingerprint {
	switch {
	case len(steps) == 0:
		f, text := formOf([]byte(value.Raw))
		if f == odd {
			return append(dst, AnyValue)
		}
		if f != noValue {
			return append(dst, fingerprint(text))
		}
	case value.IsObject():
		value.ForEach(func(key, member gjson.Result) bool {
			if key.Str == steps[0] {
				dst = appendFingerprints(dst, member, steps[1:])
			}
			return true
		})
	case value.Exists():
		return append(dst, AnyValue)
	}
	return dst
}

// MayBeAmong is [mayEqual] for any of some values. The receiver is that of a text or an integer in an equality.
func (f Fingerprint) MayBeAmong(values []Fingerprint, integer bool) bool {
	return slices.ContainsFunc(values, func(v Fingerprint) bool { return v == f || v == AnyValue || integer && v&1 == 1 })
}
