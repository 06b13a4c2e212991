package grains

import "time"

// LongIDWindow is how long the id of an event with a [Kind.Fingerprint] is remembered, in journal time.
const LongIDWindow = 32 * 24 * time.Hour

// EventID names an event within its grain.
type EventID struct{ Source, ID string }

// ForgetID ends the deduplication of an earlier event of this grain, so the next event with its source and id is new.
// It applies to whichever event has the id now.
func (t *Turn) ForgetID(source, id string) { t.forgotten = append(t.forgotten, EventID{source, id}) }
