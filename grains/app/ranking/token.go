package ranking

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	hashBytes        = 4
	tokenHeaderBytes = hashBytes + 2 + 2
	// maxTokenGroups keeps a token, which is stored with its request, under 22 KiB.
	maxTokenGroups = 3000 + 2
	// filterMark precedes the hash of the filters. Both pass for groups, so that all releases read each other's tokens.
	filterMark = 0x66696c74
)

// pageToken describes all earlier pages, so any node can continue a list without reading them. Its text is base64 of
//
//	checksum (4 bytes) | number of items (2) | number of groups (2) | items (4 each) | groups (4 each) | firstID
//
// It is not signed, because a caller that alters it changes only its own list.
type pageToken struct {
	firstID string
	// items and groups are hashes. A collision can hide an item, but never repeats one.
	items, groups []uint32
}

// filterGroups returns the first groups of a request's token.
func filterGroups(r *plan.Ranker, fields plan.Row) []uint32 {
	var data []byte
	for _, i := range r.Filters {
		if fields[i] != nil {
			data = plan.AppendValue(append(data, r.Request.Fields[i].Name...), fields[i])
		}
	}
	return []uint32{filterMark, shortHash(string(data))}
}

// continues reports whether a token is of a list with a request's filters. One of an earlier release does not say.
func continues(r *plan.Ranker, t pageToken, fields plan.Row) bool {
	return len(t.groups) < 2 || t.groups[0] != filterMark || slices.Equal(t.groups[:2], filterGroups(r, fields))
}

func shortHash(text string) uint32 { return uint32(xxhash.Sum64String(text)) }

func tokenChecksum(r *plan.Ranker, token []byte) uint32 {
	return shortHash(r.Version.Spec.App + " " + r.Name + " " + string(token[hashBytes:]))
}

func formatToken(r *plan.Ranker, t pageToken) string {
	data := make([]byte, hashBytes, tokenHeaderBytes+hashBytes*(len(t.items)+len(t.groups))+len(t.firstID))
	data = binary.BigEndian.AppendUint16(data, uint16(len(t.items)))
	data = binary.BigEndian.AppendUint16(data, uint16(len(t.groups)))
	for _, hash := range slices.Concat(t.items, t.groups) {
		data = binary.BigEndian.AppendUint32(data, hash)
	}
	data = append(data, t.firstID...)
	binary.BigEndian.PutUint32(data, tokenChecksum(r, data))
	return base64.RawURLEncoding.EncodeToString(data)
}

func parseToken(r *plan.Ranker, text string) (_ pageToken, ok bool) {
	data, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(data) < tokenHeaderBytes || binary.BigEndian.Uint32(data) != tokenChecksum(r, data) {
		return pageToken{}, false
	}
	items, groups := int(binary.BigEndian.Uint16(data[hashBytes:])), int(binary.BigEndian.Uint16(data[hashBytes+2:]))
	data = data[tokenHeaderBytes:]
	idBytes := len(data) - hashBytes*(items+groups)
	if items > maxOffset || groups > maxTokenGroups || idBytes < 0 || idBytes > maxListIDBytes {
		return pageToken{}, false
	}
	hashes := make([]uint32, items+groups)
	for i := range hashes {
		hashes[i] = binary.BigEndian.Uint32(data[hashBytes*i:])
	}
	return pageToken{firstID: string(data[len(data)-idBytes:]), items: hashes[:items], groups: hashes[items:]}, true
}

// Respond returns a copy of a stored list, with the members that only its caller gets.
func (req *Request) Respond(stored *appv1.Ranking) *appv1.Ranking {
	list := proto.CloneOf(stored)
	list.Ignored, list.NextPageToken = req.ignored, req.nextToken(stored)
	return list
}

func (req *Request) nextToken(list *appv1.Ranking) string {
	r := req.ranker
	// A degraded page may be short although more items qualify.
	isLast := len(list.Items) == 0 || len(list.Items) < req.Limit && len(list.Unavailable) == 0
	// After an offset, the items that the caller has seen are unknown.
	byOffset := req.Offset > len(req.earlier.items)
	if isLast || byOffset || r.Request.ReadsMember("pageToken") {
		return ""
	}
	next := pageToken{cmp.Or(req.earlier.firstID, list.Id), slices.Clip(req.earlier.items),
		slices.Clip(req.earlier.groups)}
	if req.earlier.items == nil {
		next.groups = filterGroups(r, req.Fields)
	}
	for _, item := range list.Items {
		next.items = append(next.items, shortHash(item.Key))
		next.groups = append(next.groups, item.Groups...)
	}
	if len(next.items) > maxOffset || len(next.groups) > maxTokenGroups {
		return ""
	}
	return formatToken(r, next)
}
