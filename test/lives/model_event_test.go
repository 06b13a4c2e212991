package lives

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Epoch is the origin of event times, which are durations so that a story is easy to read.
var Epoch = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

// Event is what a client sends.
type Event struct {
	Type, ID string
	At       time.Duration
	// Keys has the keys of a payment or a login, by field. They are numbered from 1.
	Keys map[string]int
	// Pay is the id of the payment that any other event is about.
	Pay          string
	Cents        int
	Town, Status string
	// Alias is what a charge claims. The Pay of news may be one.
	Alias string
	// Fraud is what a dispute or a fraud_label says.
	Fraud bool
	// FromColumn marks a fraud_label from the label column of a file.
	FromColumn bool
}

// KeyField returns one of the two fields that have each key. A rekey switches between them.
func KeyField(field string, rekeyed bool) string {
	if rekeyed {
		return "alt_" + field
	}
	return field
}

// KeyText returns a key as its field spells it.
func KeyText(key int, rekeyed bool) string { return KeyField(fmt.Sprint("k", key), rekeyed) }

func (e Event) details() map[string]any {
	switch e.Type {
	case "pay":
		return map[string]any{"town": e.Town, "cents": e.Cents}
	case "login":
		return map[string]any{"town": e.Town}
	case "dispute":
		return map[string]any{"pay": e.Pay, "lost": e.Fraud, "cents": e.Cents}
	case "charge":
		return map[string]any{"pay": e.Pay, "ref": e.Alias}
	case "update":
		return map[string]any{"pay": e.Pay, "status": e.Status}
	case "refund":
		return map[string]any{"pay": e.Pay, "total": e.Cents}
	}
	if e.FromColumn {
		return map[string]any{"value": e.Fraud, "imported": true}
	}
	return map[string]any{"value": e.Fraud}
}

// JSON returns the body of the event.
func (e Event) JSON() string {
	members := e.details()
	members["id"] = e.ID
	members["at"] = Epoch.Add(e.At)
	for field, key := range e.Keys {
		members[KeyField(field, false)] = KeyText(key, false)
		members[KeyField(field, true)] = KeyText(key, true)
	}
	if e.Type == "pay" {
		members["items"] = e.items()
	}
	if e.Type == "dispute" {
		members["charge"] = "charge-" + e.Pay
	}
	text, _ := json.Marshal(members) // plain values cannot fail
	return string(text)
}

func (e Event) String() string {
	members := e.details()
	for field, key := range e.Keys {
		members[field] = key
	}
	words := []string{e.Type, e.ID, "at", e.At.String()}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		words = append(words, fmt.Sprint(name, "=", members[name]))
	}
	return strings.Join(words, " ")
}
