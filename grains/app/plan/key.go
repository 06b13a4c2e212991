package plan

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

var escapeKeyPart = strings.NewReplacer("%", "%25", "/", "%2F")

// KeyText returns a value of a [Row] as it is written in a key.
func KeyText(value any) string {
	switch v := value.(type) {
	case string:
		return v
	case int64:
		return strconv.FormatInt(v, 10)
	}
	return fmt.Sprint(value)
}

// keyBuffer holds the usual keys of an event on the stack.
type keyBuffer [256]byte

// appendKey appends a grain key, or nothing if a part is absent or empty.
func (e *Entity) appendKey(data []byte, part func(i int) any) []byte {
	key := append(data, e.Prefix...)
	for i := range e.Key {
		value := part(i)
		if value == nil || value == "" {
			return data
		}
		text := KeyText(value)
		if len(e.Key) > 1 {
			text = escapeKeyPart.Replace(text)
		}
		if i > 0 {
			key = append(key, '/')
		}
		key = append(key, text...)
	}
	return key
}

func (t *Target) appendRawKey(data []byte, row Row) []byte {
	return t.appendKey(data, func(i int) any { return row[t.KeyFields[i]] })
}

// appendGrainKey appends nothing if the event has no valid key.
func (t *Target) appendGrainKey(data []byte, row Row) []byte {
	longer := t.appendRawKey(data, row)
	if !isValidKey(longer[len(data):]) {
		return data
	}
	return longer
}

// isValidKey accepts an absent key.
func isValidKey(key []byte) bool {
	for _, c := range key {
		if c < ' ' || c > '~' {
			return grains.CheckKey(string(key)) == nil
		}
	}
	return len(key) <= grains.MaxKeyBytes
}

// GrainKey returns the key of the grain that an event reaches, or "" if it has no valid one.
func (t *Target) GrainKey(row Row) string {
	var buffer keyBuffer
	return string(t.appendGrainKey(buffer[:0], row))
}

// AppendGrainKeys appends the [Target.GrainKey] of each target. The keys share one allocation.
func (e *Event) AppendGrainKeys(keys []string, row Row) []string {
	var buffer keyBuffer
	data, ends := buffer[:0], make([]int, 0, grains.MaxLookups)
	for _, t := range e.Targets {
		data = t.appendGrainKey(data, row)
		ends = append(ends, len(data))
	}
	all, start := string(data), 0
	keys = slices.Grow(keys, len(ends))
	for _, end := range ends {
		keys = append(keys, all[start:end])
		start = end
	}
	return keys
}

func (e *Entity) checkKey(grainKey string) error {
	if len(grainKey) > grains.MaxKeyBytes {
		return fmt.Errorf("the key of %s has %d bytes; at most %d are allowed", e.Name, len(grainKey)-len(e.Prefix),
			grains.MaxKeyBytes-len(e.Prefix))
	} else if grains.CheckKey(grainKey) != nil {
		return fmt.Errorf("the key of %s must be UTF-8 without control characters", e.Name)
	}
	return nil
}

// KeyValues returns the value of each field of a key as clients write it.
func (e *Entity) KeyValues(key string) (values Row, err error) {
	parts := []string{key}
	if len(e.Key) > 1 {
		if parts = strings.Split(key, "/"); len(parts) != len(e.Key) {
			return nil, fmt.Errorf("the key of %s has %d parts; write %s", e.Name, len(e.Key),
				strings.ToUpper(strings.Join(spec.Names(e.Key), "/")))
		}
	}
	for i, part := range parts {
		if unescaped, err := url.PathUnescape(part); err == nil && len(parts) > 1 {
			part = unescaped
		}
		var value any = part
		switch e.Key[i].Type {
		case appv1.Type_TYPE_INT:
			value, err = strconv.ParseInt(part, 10, 64)
		case appv1.Type_TYPE_BOOL:
			value, err = strconv.ParseBool(part)
		}
		if err != nil || part == "" {
			return nil, fmt.Errorf("%q is not a valid %s for %s", excerpt.Of(part), spec.TypeName(e.Key[i].Type), e.Key[i].Name)
		}
		values = append(values, value)
	}
	return values, nil
}

// ParseKey returns the grain key for a key as clients write it.
func (e *Entity) ParseKey(key string) (string, error) {
	values, err := e.KeyValues(key)
	if err != nil {
		return "", err
	}
	grainKey := string(e.appendKey(nil, func(i int) any { return values[i] }))
	return grainKey, e.checkKey(grainKey)
}

// SplitKey returns the parts of a grain key, except for the entity's generation.
func SplitKey(grainKey string) (app, entity, key string) {
	app, rest, _ := strings.Cut(grainKey, "/")
	entity, key, _ = strings.Cut(rest, "/")
	entity, _, _ = strings.Cut(entity, generationMark)
	return app, entity, key
}
