package gateway

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"slices"
	"unicode/utf8"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/grains"
)

// Tokens of pages are base64url over a format byte, a check that ties them to the request they belong to, and where the
// next page begins. They are not secret: a client that forges one only turns to another page.
const (
	historyToken    = 'h'
	listToken       = 'l'
	reminderToken   = 'r'
	deadLetterToken = 'd'
	shardToken      = 's'
)

var tokenText = base64.RawURLEncoding.Strict()

type pagedRequest interface {
	GetPageSize() uint32
	GetPageToken() string
}

// page is a validated request for one page of a listing.
type page struct {
	limit  int
	header []byte // of its tokens
}

// openPage checks the page size and token. scope encodes the fields that must not change between pages. If there is a
// token, resume parses its cursor and reports whether that is valid.
func openPage(req pagedRequest, format byte, scope string, resume func(cursor []byte) bool) (page, error) {
	p := page{defaultPage, binary.LittleEndian.AppendUint32([]byte{format}, uint32(xxhash.Sum64String(scope)))}
	if n := req.GetPageSize(); n > maxPage {
		return p, answer.Invalid(answer.InvalidPage, "page_size", "%d is too large; at most %d are allowed", n, maxPage)
	} else if n > 0 {
		p.limit = int(n)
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

func (p page) token(cursor []byte) string {
	return tokenText.EncodeToString(slices.Concat(p.header, cursor))
}

// numberScope encodes a number and a flag as the end of a scope.
func numberScope(n uint64, flag bool) string {
	b := binary.AppendUvarint(nil, n)
	if flag {
		b = append(b, 1)
	}
	return string(b)
}

func numberCursor(into *uint64, least uint64) func([]byte) bool {
	return func(cursor []byte) bool {
		var size int
		*into, size = binary.Uvarint(cursor)
		return size == len(cursor) && *into >= least
	}
}

func keyCursor(into *string) func([]byte) bool {
	return func(cursor []byte) bool {
		*into = string(cursor)
		return len(cursor) > 0 && utf8.Valid(cursor)
	}
}
