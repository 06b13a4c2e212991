package api

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"iter"
	"slices"
	"unicode/utf8"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains"
)

// Tokens of pages are base64url over a format byte, a check that ties them to the request they belong to, and where the
// next page begins. They are not secret: a client that forges one only turns to another page.
const (
	HistoryToken    = 'h'
	ListToken       = 'l'
	ReminderToken   = 'r'
	DeadLetterToken = 'd'
	ShardToken      = 's'
)

// Sizes of pages.
const (
	defaultPage = 100
	MaxPage     = 1000
	// MaxPageBytes is where a page ends early: clients take 4 MiB by default.
	MaxPageBytes = 3 << 20
)

var tokenText = base64.RawURLEncoding.Strict()

type pagedRequest interface {
	GetPageSize() uint32
	GetPageToken() string
}

// Page is a validated request for one page of a listing.
type Page struct {
	Limit  int
	header []byte // of its tokens
}

// OpenPage checks the page size and token. scope encodes the fields that must not change between pages. If there is a
// token, resume parses its cursor and reports whether that is valid.
func OpenPage(req pagedRequest, format byte, scope string, resume func(cursor []byte) bool) (Page, error) {
	p := Page{defaultPage, binary.LittleEndian.AppendUint32([]byte{format}, uint32(xxhash.Sum64String(scope)))}
	if n := req.GetPageSize(); n > MaxPage {
		return p, answer.Invalid(answer.InvalidPage, "page_size", "%d is too large; at most %d are allowed", n, MaxPage)
	} else if n > 0 {
		p.Limit = int(n)
	}
	token := req.GetPageToken()
	if token == "" {
		return p, nil
	}
	if len(token) <= 2*grains.MaxKeyBytes {
		b, err := tokenText.DecodeString(token)
		if cursor, ok := bytes.CutPrefix(b, p.header); err == nil && ok && resume(cursor) {
			return p, nil
		}
	}
	return p, answer.Invalid(answer.InvalidPage, "page_token",
		"does not match this request; keep the other fields unchanged between pages, or omit the token to start over")
}

// Token returns the token of the page that follows a cursor.
func (p Page) Token(cursor []byte) string {
	return tokenText.EncodeToString(slices.Concat(p.header, cursor))
}

// NumberScope encodes a number and a flag as the end of a scope.
func NumberScope(n uint64, flag bool) string {
	b := binary.AppendUvarint(nil, n)
	if flag {
		b = append(b, 1)
	}
	return string(b)
}

// NumberCursor parses a cursor that is a varint.
func NumberCursor(into *uint64, least uint64) func([]byte) bool {
	return func(cursor []byte) bool {
		var size int
		*into, size = binary.Uvarint(cursor)
		return size == len(cursor) && *into >= least
	}
}

// KeyCursor parses a cursor that is a key.
func KeyCursor(into *string) func([]byte) bool {
	return func(cursor []byte) bool {
		*into = string(cursor)
		return len(cursor) > 0 && utf8.Valid(cursor)
	}
}

// Merge returns the first limit items of a listing over several shards, and whether more follow. itemsOf returns the
// ordered items of one shard's part, and whether the shard cut it short. A shard that does not report cuts must be
// asked for limit+1 items. The page ends with a part that was cut, because that shard's next item is unknown.
// A cut part must have an item.
func Merge[Part, Item any](
	parts iter.Seq2[Part, error], limit int, itemsOf func(Part) (_ []Item, cut bool), order func(a, b *Item) int,
) (merged []Item, more bool, _ error) {
	type list struct {
		items []Item
		cut   bool
	}
	var lists []list
	for part, err := range parts {
		if err != nil {
			return nil, false, err
		}
		if items, cut := itemsOf(part); len(items) > 0 {
			lists = append(lists, list{items, cut})
		}
	}
	for len(merged) < limit && len(lists) > 0 {
		first := 0
		for i := 1; i < len(lists); i++ {
			if order(&lists[i].items[0], &lists[first].items[0]) < 0 {
				first = i
			}
		}
		l := &lists[first]
		if merged, l.items = append(merged, l.items[0]), l.items[1:]; len(l.items) == 0 {
			if l.cut {
				break
			}
			lists = slices.Delete(lists, first, first+1)
		}
	}
	return merged, len(lists) > 0, nil
}
