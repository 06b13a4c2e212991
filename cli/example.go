package cli

import (
	"encoding/json"
	"strings"

	"github.com/granary-dev/granary/internal/shell"
)

// ExampleLine returns a command that publishes an example of an event type to a grain.
func ExampleLine(grain, eventType string, example json.RawMessage, address string) string {
	line, _ := JSONText(struct {
		Version string          `json:"specversion"`
		ID      string          `json:"id"`
		Source  string          `json:"source"`
		Type    string          `json:"type"`
		Subject string          `json:"subject"`
		Data    json.RawMessage `json:"data"`
	}{"1.0", "try-" + strings.ToLower(LastPart(eventType)), "/try", LastPart(eventType), grain, example}, "")
	return "echo " + ShellQuote(line) + " | granary publish" + TargetFlag(address)
}

// QueryExample returns a command that runs an example of a query type on a grain.
func QueryExample(grain, queryType string, example json.RawMessage, address string) string {
	return "granary grain query" + TargetFlag(address) + " " + ShellQuote(grain) + " " + LastPart(queryType) + " " +
		ShellQuote(string(example))
}

// TargetFlag returns the flag that a suggested command needs to reach an address, with a leading space.
func TargetFlag(address string) string {
	if address == defaultTarget {
		return ""
	}
	return " --target " + address
}

// ShellQuote quotes text for a POSIX shell, if it needs that.
func ShellQuote(s string) string { return shell.Quote(s) }
