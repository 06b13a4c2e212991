package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"

	"google.golang.org/protobuf/types/known/structpb"
)

// Format is the form of the output.
type Format string

// The output formats.
const (
	FormatTable Format = "table"
	FormatJSON  Format = "json"
)

// Formats are the values of --output that every command accepts.
var Formats = []string{string(FormatTable), string(FormatJSON)}

// String is part of pflag.Value. The zero format is the table.
func (f *Format) String() string {
	if *f == "" {
		return string(FormatTable)
	}
	return string(*f)
}

// Type is part of pflag.Value.
func (f *Format) Type() string { return "format" }

// Set is part of pflag.Value.
func (f *Format) Set(text string) error {
	switch Format(text) {
	case FormatTable, FormatJSON:
		*f = Format(text)
		return nil
	}
	return fmt.Errorf("want %s", strings.Join(Formats, " or "))
}

// JSON reports whether the output is JSON.
func (a *App) JSON() bool { return a.Format == FormatJSON }

// PrintJSON writes one value over several lines: the form of commands that answer one thing.
func (a *App) PrintJSON(v any) error { return a.writeJSON(v, "  ") }

// PrintJSONLine writes one value on a line: the form of commands that answer a list.
func (a *App) PrintJSONLine(v any) error { return a.writeJSON(v, "") }

func (a *App) writeJSON(v any, indent string) error {
	text, err := JSONText(v, indent)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(a.Out, text)
	return err
}

// JSONText is the JSON of a value, safe for a terminal: beside what JSON demands, all other control characters are
// escaped too. They can stand in strings only, so the value stays the same.
func JSONText(v any, indent string) (string, error) {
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

// Object is a protobuf Struct as JSON with the names in order; null if there is none.
func Object(s *structpb.Struct) json.RawMessage {
	if s == nil {
		return json.RawMessage("null")
	}
	text, err := JSONText(s.AsMap(), "")
	if err != nil { // a Struct of NaN or Inf, which no node of ours makes
		return json.RawMessage("null")
	}
	return json.RawMessage(text)
}

// Result prints view as JSON on request, and otherwise text.
func (a *App) Result(view any, text string) error {
	if a.JSON() {
		return a.PrintJSON(view)
	}
	_, err := fmt.Fprintln(a.Out, text)
	return err
}

// Resultf is [App.Result] with a formatted text.
func (a *App) Resultf(view any, format string, args ...any) error {
	return a.Result(view, fmt.Sprintf(format, args...))
}

// Figure is a line of a summary: a name and a value. One without a name is an empty line.
type Figure [2]string

// PrintFigures prints a summary, the values under each other.
func (a *App) PrintFigures(figures ...Figure) error {
	width := 0
	for _, f := range figures {
		width = max(width, len(f[0]))
	}
	for _, f := range figures {
		line := ""
		if f[0] != "" {
			line = a.Screen.Out.Bold(fmt.Sprintf("%-*s", width, f[0])) + "  " + f[1]
		}
		if _, err := fmt.Fprintln(a.Out, line); err != nil {
			return err
		}
	}
	return nil
}
