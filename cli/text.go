package cli

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// Millis is a time in milliseconds with three digits.
func Millis(ms float64) string { return Digits(ms) + " ms" }

// Micros is a time in microseconds with three digits.
func Micros(us float64) string { return Digits(us) + " µs" }

// Digits is a number that is as exact as people want it.
func Digits(f float64) string {
	switch {
	case f >= 100:
		return strconv.FormatFloat(f, 'f', 0, 64)
	case f >= 10:
		return strconv.FormatFloat(f, 'f', 1, 64)
	}
	return strconv.FormatFloat(f, 'f', 2, 64)
}

// TableTime is the form of times in tables: exact to the microsecond of the journal, so that it can be given to --at.
const TableTime = "2006-01-02T15:04:05.000000Z"

// TimeText is a time for a table.
func TimeText(t *timestamppb.Timestamp) string {
	if t == nil {
		return "-"
	}
	return t.AsTime().UTC().Format(TableTime)
}

// JSONTime is a time for JSON: RFC 3339 in UTC, left out if there is none.
func JSONTime(t *timestamppb.Timestamp) string {
	if t == nil {
		return ""
	}
	return t.AsTime().UTC().Format(time.RFC3339Nano)
}

// Count is a number for people: 1,754,155.
func Count[N ~int | ~int64 | ~uint32 | ~uint64](n N) string { return humanize.Comma(int64(max(n, 0))) }

// Plural is a number with its noun: "1 event", "1,200 events".
func Plural[N ~int | ~int64 | ~uint32 | ~uint64](n N, noun string) string {
	return english.Plural(int(max(n, 0)), noun, noun+"s")
}

// Clip shortens text for a table.
func Clip(s string, most int) string {
	if runes := []rune(s); len(runes) > most {
		return string(runes[:most-1]) + "…"
	}
	return s
}

// CreatedText reports the result of an idempotent create command.
func CreatedText(what string, existed bool) string {
	if existed {
		return what + " already exists with these settings"
	}
	return "created " + what
}

// Plain makes text from elsewhere safe for a terminal: what is not printable is written as an escape.
func Plain(s string) string {
	var b strings.Builder
	for _, r := range s {
		switch {
		case isPrintable(r):
			b.WriteRune(r)
		case r > 0xffff:
			fmt.Fprintf(&b, `\U%08x`, r)
		default:
			fmt.Fprintf(&b, `\u%04x`, r)
		}
	}
	return b.String()
}

// Dash is what stands in a table for nothing.
func Dash(s string) string { return cmp.Or(s, "-") }

// BytesText is an amount of memory or disk for people.
func BytesText(n uint64) string {
	for _, u := range []struct {
		bytes float64
		name  string
	}{{1 << 30, "GiB"}, {1 << 20, "MiB"}, {1 << 10, "KiB"}} {
		if float64(n) >= u.bytes {
			return Digits(float64(n)/u.bytes) + " " + u.name
		}
	}
	return fmt.Sprintf("%d B", n)
}

// CountOrDash is [Count], or "-" for 0.
func CountOrDash(n uint64) string {
	if n == 0 {
		return "-"
	}
	return Count(n)
}

// EnumName is a value of an enum as people say it: "up" of NODE_STATUS_UP.
func EnumName(name, prefix string) string { return strings.ToLower(strings.TrimPrefix(name, prefix)) }

// LastPart is the name of a message without its package.
func LastPart(name string) string { return name[strings.LastIndexByte(name, '.')+1:] }

// ExpiryText is an RFC 3339 time, or "never" for nil.
func ExpiryText(t *timestamppb.Timestamp) string {
	if t == nil {
		return "never"
	}
	return t.AsTime().Format(time.RFC3339)
}

// Listed is " (10 input, 2 void)", or nothing.
func Listed(by map[string]uint64) string {
	if len(by) == 0 {
		return ""
	}
	text := ""
	for _, name := range slices.Sorted(maps.Keys(by)) {
		text += ", " + Count(by[name]) + " " + Plain(name)
	}
	return " (" + text[2:] + ")"
}

// HelpWidth is how wide help texts are at most, examples apart: those must stay as they are to be copied.
const HelpWidth = 80

// Reflow breaks the lines of paragraphs anew. Lines that begin with a space stay as they are.
func Reflow(text string) string {
	var b strings.Builder
	column := 0
	end := func() {
		if column > 0 {
			b.WriteString("\n")
		}
		column = 0
	}
	for line := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
		if line == "" || line[0] == ' ' {
			end()
			b.WriteString(line + "\n")
			continue
		}
		for word := range strings.FieldsSeq(line) {
			if width := utf8.RuneCountInString(word); column > 0 && column+1+width > HelpWidth {
				end()
			}
			if column > 0 {
				b.WriteString(" ")
				column++
			}
			b.WriteString(word)
			column += utf8.RuneCountInString(word)
		}
	}
	end()
	return b.String()
}

// EnumText is the inverse of [EnumFlag].
func EnumText[E ~int32](value E, names []string) string {
	if value < 1 || int(value) > len(names) {
		return strconv.Itoa(int(value))
	}
	return names[value-1]
}

// OptionalDuration is a duration as text, or empty for nil.
func OptionalDuration(d *durationpb.Duration) string {
	if d == nil {
		return ""
	}
	return d.AsDuration().String()
}
