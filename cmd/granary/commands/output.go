package commands

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"

	"google.golang.org/protobuf/types/known/structpb"
)

// format is the form of the output.
type format string

const (
	formatTable format = "table"
	formatJSON  format = "json"
)

var formats = []string{string(formatTable), string(formatJSON)}

// String is part of pflag.Value. The zero format is the table.
func (f *format) String() string {
	if *f == "" {
		return string(formatTable)
	}
	return string(*f)
}

// Type is part of pflag.Value.
func (f *format) Type() string { return "format" }

// Set is part of pflag.Value.
func (f *format) Set(text string) error {
	switch format(text) {
	case formatTable, formatJSON:
		*f = format(text)
		return nil
	}
	return fmt.Errorf("want %s", strings.Join(formats, " or "))
}

// json reports whether the output is JSON.
func (a *app) json() bool { return a.format == formatJSON }

// printJSON writes one value over several lines: the form of commands that answer one thing.
func (a *app) printJSON(v any) error { return a.writeJSON(v, "  ") }

// printJSONLine writes one value on a line: the form of commands that answer a list.
func (a *app) printJSONLine(v any) error { return a.writeJSON(v, "") }

func (a *app) writeJSON(v any, indent string) error {
	text, err := jsonText(v, indent)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(a.Out, text)
	return err
}

// jsonText is the JSON of a value, safe for a terminal: beside what JSON demands, all other control characters are
// escaped too. They can stand in strings only, so the value stays the same.
func jsonText(v any, indent string) (string, error) {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", indent)
	if err := enc.Encode(v); err != nil {
		return "", err
	}
	text := strings.TrimSuffix(b.String(), "\n")
	if !strings.ContainsFunc(text, func(r rune) bool { return r > '~' }) {
		return text, nil // the encoder has escaped the rest of ASCII, and a state may be hundreds of MiB
	}
	var out strings.Builder
	out.Grow(len(text))
	for _, r := range text {
		if r == '\n' || isPrintable(r) || r > 0xffff {
			out.WriteRune(r)
			continue
		}
		fmt.Fprintf(&out, `\u%04x`, r)
	}
	return out.String(), nil
}

// object is a protobuf Struct as JSON with the names in order; null if there is none.
func object(s *structpb.Struct) json.RawMessage {
	if s == nil {
		return json.RawMessage("null")
	}
	text, err := jsonText(s.AsMap(), "")
	if err != nil { // a Struct of NaN or Inf, which no node of ours makes
		return json.RawMessage("null")
	}
	return json.RawMessage(text)
}

// printResult prints view as JSON on request, and otherwise text.
func (a *app) printResult(view any, text string) error {
	if a.json() {
		return a.printJSON(view)
	}
	_, err := fmt.Fprintln(a.Out, text)
	return err
}

// printResultf is [App.Result] with a formatted text.
func (a *app) printResultf(view any, format string, args ...any) error {
	return a.printResult(view, fmt.Sprintf(format, args...))
}

// figure is a line of a summary: a name and a value. One without a name is an empty line.
type figure [2]string

// figures prints a summary, the values under each other.
func (a *app) figures(figures ...figure) error {
	width := 0
	for _, f := range figures {
		width = max(width, len(f[0]))
	}
	for _, f := range figures {
		line := ""
		if f[0] != "" {
			line = a.screen.out.bold(fmt.Sprintf("%-*s", width, f[0])) + "  " + f[1]
		}
		if _, err := fmt.Fprintln(a.Out, line); err != nil {
			return err
		}
	}
	return nil
}
