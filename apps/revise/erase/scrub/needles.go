package scrub

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf16"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
)

// minPlainRun is the length from which a part of a text is taken to tell it from most others.
const minPlainRun = 6

// Needles returns bytes of which a record has one if the scrubber may change it.
func (s *Scrubber) Needles() [][]byte {
	all := map[string]bool{string(LostNeedle(s.scope.Erased.GetHash())): s.scope.Erased != nil}
	texts := append(slices.Clip(s.scope.Texts), s.scope.Key)
	for _, r := range s.scope.Rules {
		for _, m := range r.Members {
			if !m.Kept {
				texts, all[m.Escaped] = append(texts, m.Value), true
			}
		}
	}
	for _, name := range s.scope.Grains {
		kind, key, _ := strings.Cut(name, "/")
		if kind == app.ActorKind {
			_, key, _ = strings.Cut(key, "/") // scripts name it without the app
		}
		all[key] = true
	}
	for _, text := range texts {
		for _, spelling := range Spellings(text) {
			all[spelling] = true
		}
	}
	for _, event := range s.scope.Events {
		_, json, _ := strings.Cut(event, "\x00")
		found := false
		EachValue(json, func(_ []string, value gjson.Result) { found = found || all[Spelling(value)] })
		all[json] = all[json] || !found
	}
	maps.DeleteFunc(all, func(needle string, needed bool) bool { return needle == "" || !needed })
	needles := make([][]byte, 0, len(all))
	for _, needle := range slices.Sorted(maps.Keys(all)) {
		needles = append(needles, []byte(needle))
	}
	return needles
}

// LostNeedle is in each event that has lost the key with a hash.
func LostNeedle(hash uint64) []byte { return binary.LittleEndian.AppendUint64(nil, hash) }

// Spellings returns bytes of which a record has one if it has a text, also as a sample or in JSON. Encoders differ in
// what they escape, so a long run that none does is preferred.
func Spellings(text string) []string {
	text = aggregate.Truncate(text)
	mayBeEscaped := func(c rune) bool { return c < ' ' || c > '~' || strings.ContainsRune(`"\/<>&'+=`+"`", c) }
	longest := ""
	for run := range strings.FieldsFuncSeq(text, mayBeEscaped) {
		if len(run) > len(longest) {
			longest = run
		}
	}
	if longest == text || len(longest) >= minPlainRun {
		return []string{longest}
	}
	quoted, _ := json.Marshal(text) // a string always encodes
	minimal := strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(text)
	all := []string{text, string(quoted[1 : len(quoted)-1]), minimal}
	for _, spelling := range all[1:] {
		for _, format := range []string{`\u%04x`, `\u%04X`} {
			ascii := escapeNonASCII(spelling, format)
			all = append(all, ascii, strings.ReplaceAll(ascii, "/", `\/`))
		}
	}
	return all
}

func escapeNonASCII(text, format string) string {
	var b strings.Builder
	for _, unit := range utf16.Encode([]rune(text)) {
		if unit > '~' {
			fmt.Fprintf(&b, format, unit)
		} else {
			b.WriteByte(byte(unit))
		}
	}
	return b.String()
}
