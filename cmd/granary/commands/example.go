package commands

import (
	"encoding/json"
	"strings"
)

// exampleLine returns a command that publishes an example of an event type to a grain.
func exampleLine(grain, eventType string, example json.RawMessage, address string) string {
	line, _ := jsonText(struct {
		Version string          `json:"specversion"`
		ID      string          `json:"id"`
		Source  string          `json:"source"`
		Type    string          `json:"type"`
		Subject string          `json:"subject"`
		Data    json.RawMessage `json:"data"`
	}{"1.0", "try-" + strings.ToLower(lastPart(eventType)), "/try", lastPart(eventType), grain, example}, "")
	return "echo " + shellQuote(line) + " | granary publish" + targetFlag(address)
}

// queryExample returns a command that runs an example of a query type on a grain.
func queryExample(grain, queryType string, example json.RawMessage, address string) string {
	return "granary grain query" + targetFlag(address) + " " + shellQuote(grain) + " " + lastPart(queryType) + " " +
		shellQuote(string(example))
}

// targetFlag returns the flag that a suggested command needs to reach an address, with a leading space.
func targetFlag(address string) string {
	if address == defaultTarget {
		return ""
	}
	return " --target " + address
}

// shellQuote quotes text for a POSIX shell, if it needs that.
func shellQuote(s string) string {
	safe := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("-_./:@%+,", r)
	}
	if s != "" && strings.IndexFunc(s, func(r rune) bool { return !safe(r) }) < 0 {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
