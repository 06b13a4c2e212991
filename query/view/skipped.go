package view

import (
	"fmt"
	"slices"

	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/internal/entry"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	viewHeader = "dead-letter-view"
	// maxCopiedBytes keeps the skipped messages of one commit, with the result, within the limit on a grain's state.
	maxCopiedBytes = 8 << 20
)

// skippedRow is a row of the source that no result includes.
type skippedRow struct {
	*scan.Row
	// condition selects the row in the source.
	condition, reason string
}

func (q *query) skipped(row *scan.Row, reason string) skippedRow {
	if q.request.Source == scan.Messages {
		return skippedRow{row, fmt.Sprintf("id = '%s'", row.ID), reason}
	}
	return skippedRow{row, fmt.Sprintf("_position = '%s'", answer.Position(row.Position)), reason}
}

// skip adds a dead letter. It copies only the message of a topic, because a copy of a grain's row would outlive the
// grain's deletion. A row that is already the dead letter of a view stays where it is, which ends cycles.
func (p *publisher) skip(row skippedRow) {
	if slices.ContainsFunc(row.Headers, func(h entry.Attribute) bool { return string(h.Name) == viewHeader }) {
		return
	}
	m := &pb.TopicMessage{Headers: map[string]string{}}
	if p.definition.Input != nil && p.copied < maxCopiedBytes {
		m.Key, m.Data, m.Tombstone = string(row.Key), slices.Clone(row.Data), row.Tombstone
		for _, h := range row.Headers {
			m.Headers[string(h.Name)] = string(h.Value)
		}
	}
	m.Headers[viewHeader], m.Headers["dead-letter-reason"] = p.definition.Name, row.reason
	m.Headers["dead-letter-row"] = row.condition
	p.out.Skipped, p.copied = append(p.out.Skipped, m), p.copied+m.SizeVT()
}
