package scrub

import (
	"regexp"
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/kinds/actorkind"
	"github.com/granary-dev/granary/grains/app/kinds/entitykind"
	"github.com/granary-dev/granary/grains/app/plan"
)

// removeIf returns the empty text and notes the change, or else returns the text.
func (e *edit) removeIf(erased bool, text string) string {
	if !erased || text == "" {
		return text
	}
	e.Changed = true
	return ""
}

// isKey reports whether the value of a field is the key. An actor's key is no such value.
func (s *Scrubber) isKey(text string) bool {
	key := s.scope.Key
	return s.scope.Erased != nil && (text == key || aggregate.MayBeCut(text) && text == aggregate.Truncate(key))
}

func (e *edit) text(text string) string { return e.removeIf(!e.late && e.texts[text], text) }

// copiedText is a value of a feature, which even a later event may have taken from an erased one.
func (e *edit) copiedText(text string) string { return e.removeIf(e.texts[text], text) }

func (e *edit) itemKey(key string) string {
	return e.removeIf(e.texts[key] || e.scope.Item && e.isKey(key), key)
}

// prose replaces the erased texts that stand as words in a longer one, such as an error message.
func (e *edit) prose(text string) string {
	if e.late || text == "" {
		return text
	}
	for _, erased := range e.scope.Texts {
		if erased != e.scope.Key {
			text = e.replaceWord(text, erased)
		}
	}
	if e.linked || e.Matched {
		text = e.replaceWord(text, e.scope.Key)
	}
	return text
}

func (e *edit) replaceWord(text, word string) string {
	if !strings.Contains(text, word) || strings.Contains(Erased, word) {
		return text
	}
	const edge = `[^\pL\pN]`
	literal := regexp.QuoteMeta(strings.ToValidUTF8(word, ""))
	pattern := regexp.MustCompile(`(^|` + edge + `)` + literal + `($|` + edge + `)`)
	for pattern.MatchString(text) { // two occurrences may share an edge
		text, e.Changed = pattern.ReplaceAllString(text, "${1}"+Erased+"${2}"), true
	}
	return text
}

// Deletes reports whether a grain goes with the scope: it is listed there, or is the outbox of a listed actor or
// the case of an erased id.
func (s *Scrubber) Deletes(kind, key string) bool {
	if kind != app.CaseKind {
		return s.grains[GrainName(kind, key)]
	}
	parts := strings.SplitN(key, "/", 3)
	return len(parts) == 3 && s.texts[parts[2]]
}

// isDeleted is [Scrubber.Deletes] for a name that the caller then removes.
func (e *edit) isDeleted(kind, key string) bool {
	return key != "" && e.removeIf(!e.late && e.Deletes(kind, key), key) == ""
}

func grainKey(kind string) treatment {
	return func(e *edit, key string) string { return e.removeIf(e.isDeleted(kind, key), key) }
}

// caller keeps a waiting request valid. Its result goes to an actor that does not exist, which drops it.
func (e *edit) caller(key string) string {
	if !e.isDeleted(app.ActorKind, key) {
		return key
	}
	name, actor, _ := actorkind.SplitKey(key)
	return actorkind.Prefix(name, actor) + Erased
}

func (e *edit) grainName(name string) string {
	kind, key, _ := strings.Cut(name, "/")
	return e.removeIf(e.isDeleted(kind, key), name)
}

func (e *edit) samples(data string) string { return string(e.eraser().Samples([]byte(data))) }

func (e *edit) deliveries(data string) string {
	return string(entitykind.EditDeliveries([]byte(data), func(key string, samples []byte) ([]byte, bool) {
		return e.eraser().Samples(samples), !e.isDeleted(app.EntityKind, key)
	}))
}

func (e *edit) values(data string) string {
	return string(plan.EraseValues([]byte(data), func(column uint32, text string) bool {
		erased := e.texts[text] || e.isKey(text) && !slices.Contains(e.scope.OtherColumns, column)
		e.Changed = e.Changed || erased
		return erased
	}))
}
