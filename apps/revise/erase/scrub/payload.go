package scrub

import (
	"bytes"
	"encoding/json"
	"net/url"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/cluster/history/published"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/document"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A topic may have the messages of other applications, and members that the app does not store. That no other event has
// a text says little about those, so they lose only the distinct texts.

const (
	// A distinct text has minDistinct bytes, or minLong if all are digits. Binary data has a long one only on purpose.
	minDistinct, minLong = 3, 8
	// separators end the parts of a URL or of a composed id, and spaces those of a sentence.
	separators, spaces = `,;|/:=&?"'()<>[]{}`, " \t\r\n"
)

func (s *Scrubber) isDistinct(text string) bool {
	return s.texts[text] && (len(text) >= minLong || len(text) >= minDistinct && strings.Trim(text, "0123456789") != "")
}

// hasBinary reports whether data in an unknown encoding has a distinct text.
func (s *Scrubber) hasBinary(data []byte) bool {
	return slices.ContainsFunc(s.scope.Texts, func(text string) bool { return s.isDistinct(text) && inBinary(data, text) })
}

// inBinary wants a short text after its length, as in protobuf or Avro.
func inBinary(data []byte, text string) bool {
	if len(text) >= minLong {
		return bytes.Contains(data, []byte(text))
	}
	return bytes.Contains(data, append([]byte{byte(len(text))}, text...)) ||
		bytes.Contains(data, append([]byte{byte(2 * len(text))}, text...))
}

// parts replaces a distinct key within a URL, a composed id or a sentence.
func (s *Scrubber) parts(text string) string {
	if !s.isDistinct(s.scope.Key) {
		return text
	}
	return replaceBetween(replaceBetween(text, s.scope.Key, separators+spaces), url.QueryEscape(s.scope.Key), separators)
}

// words replaces the distinct texts in one that is no JSON.
func (s *Scrubber) words(text string) string { return s.replaceAll(s.parts(text), separators+spaces) }

func (s *Scrubber) replaceAll(text, edges string) string {
	for word := range strings.FieldsFuncSeq(text, func(c rune) bool { return strings.ContainsRune(edges, c) }) {
		if s.isDistinct(word) {
			text = replaceBetween(text, word, edges)
		}
	}
	return text
}

// replaceBetween replaces a word where it has an edge or nothing on both sides.
func replaceBetween(text, word, edges string) string {
	if !strings.Contains(text, word) || strings.Contains(Erased, word) {
		return text
	}
	isEdge := func(i int) bool { return i < 0 || i == len(text) || strings.IndexByte(edges, text[i]) >= 0 }
	var b strings.Builder
	for i := 0; i < len(text); {
		if strings.HasPrefix(text[i:], word) && isEdge(i-1) && isEdge(i+len(word)) {
			b.WriteString(Erased)
			i += len(word)
		} else {
			b.WriteByte(text[i])
			i++
		}
	}
	return b.String()
}

// isJSON limits the depth, unlike gjson.
func isJSON(text string) bool { return json.Valid([]byte(text)) }

// payload is the work on one message of a topic.
type payload struct {
	*edit
	*Topic
	// carried has the message's events, and matching the rules that match each.
	carried  []Event
	matching [][]*pb.KeyRule
	// inKeyColumn says that a row has lost the key from the column that gives its message's key.
	inKeyColumn bool
}

func (p *payload) setEvents(all []Event) {
	p.carried = all
	for _, event := range all {
		rules := p.Match(event.Type, event.JSON)
		p.matching, p.Matched = append(p.matching, rules), p.Matched || event.Whole || len(rules) > 0
	}
}

// erasesWhole reports whether a path leads to such an event.
func (p *payload) erasesWhole(path []string) bool {
	return slices.ContainsFunc(p.carried, func(e Event) bool { return e.Whole && slices.Equal(e.Path, path) })
}

func (p *payload) isAllErased() bool {
	stays := func(e Event) bool { return e.JSON != published.ErasedItem && !p.erasesWhole(e.Path) }
	return p.erasesWhole(nil) || p.Matched && !slices.ContainsFunc(p.carried, stays)
}

func (p *payload) isKeyColumn(key string) bool {
	return p.inKeyColumn && key != published.ErasedKey(key) && key != ""
}

// json edits a valid text. A row of a view keeps its columns.
func (p *payload) json(text string) string {
	editor := jsonEditor{nulls: p.Computed, removes: p.removes, replace: p.replace}
	if p.Computed {
		if other := gjson.Get(text, "app"); other.Type == gjson.String && other.Str != p.scope.App && len(p.carried) == 0 {
			p.Topic = &Topic{Name: p.Name} // a row of another app's decisions
		}
		editor.rename = p.parts
	}
	return editor.edit(text)
}

// replace handles the erased items of a batch, and the texts that contain others.
func (p *payload) replace(path []string, value gjson.Result) string {
	if p.erasesWhole(path) {
		return published.ErasedItem
	}
	if value.Type != gjson.String || p.removes(path, value) || p.isField(path) {
		return ""
	}
	edited := p.parts(value.Str)
	switch {
	case strings.ContainsAny(value.Str, "{[") && isJSON(value.Str):
		edited = (&payload{edit: p.edit, Topic: p.Topic}).json(value.Str)
	case p.Computed:
		edited = p.replaceAll(edited, separators)
	}
	if edited == value.Str {
		return ""
	}
	return document.Quote(edited)
}

func (p *payload) removes(path []string, value gjson.Result) bool {
	text, matched, kept := Spelling(value), false, false
	for i, event := range p.carried {
		within, ok := cutPath(path, event.Path)
		for _, r := range p.matching[i] {
			matched = matched || ok
			for _, m := range r.Members {
				if ok && isMember(m, within, value) && !m.Kept {
					return true
				}
				kept = kept || ok && isMember(m, within, value)
			}
		}
	}
	isText := value.Type == gjson.String
	switch {
	case kept:
		return false
	case isText && text == p.scope.Key && p.texts[text] && matched:
		return true
	case p.isField(path):
		return false
	case !p.Computed:
		return isText && p.isDistinct(text)
	}
	isGrain := p.grains[text] || p.grains[app.EntityGrain(text)] || p.isDeletedActor(text)
	erased := isText && (p.texts[text] || isGrain) || p.isColumn(path, value)
	p.inKeyColumn = p.inKeyColumn || erased && len(path) == 1 && strings.EqualFold(path[0], "key")
	return erased
}

// isColumn reports whether a value of a row is the key by its name, or by its place in an event that the row contains.
func (p *payload) isColumn(path []string, value gjson.Result) bool {
	if len(path) == 0 || Spelling(value) != p.scope.Key {
		return false
	}
	name := path[len(path)-1]
	return slices.Contains(p.scope.Names, name) || slices.Contains(p.Columns, name) ||
		slices.ContainsFunc(p.scope.Rules, func(r *pb.KeyRule) bool {
			m := r.Members[0]
			return len(m.Path) > 1 && isMember(m, path[max(0, len(path)-len(m.Path)):], value)
		})
}

func (p *payload) isField(path []string) bool {
	return slices.ContainsFunc(p.carried, func(e Event) bool {
		within, ok := cutPath(path, e.Path)
		return ok && slices.ContainsFunc(e.Fields, func(field []string) bool {
			_, ok := cutPath(within, field)
			return ok
		})
	})
}

func cutPath(path, prefix []string) (rest []string, found bool) {
	if len(path) < len(prefix) || !slices.Equal(path[:len(prefix)], prefix) {
		return nil, false
	}
	return path[len(prefix):], true
}
