package importer

import (
	"context"
	"slices"
	"time"

	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/grains/app/spec"
	importlogv1 "github.com/granary-dev/granary/proto/granary/importlog/v1"
)

// A row of history offers its false labels to its own record. Each label still has its own step in the timeline, which
// sends it as an event unless the node has stored it with the row.

// rowLabel is a label with its entry in the log.
type rowLabel struct {
	name              string
	at                time.Time
	identity, content int64
}

func loggedLabel(s dataset.AppStep) rowLabel {
	return rowLabel{name: s.Label, at: s.At, identity: hash(record().Text("").Text(s.Label).Text(s.CaseID)),
		content: hash(record().Bool(s.Value))}
}

// falseLabels leaves out those of a row without a time, which take the time of their arrival.
func falseLabels(steps []dataset.AppStep) (labels []rowLabel) {
	for _, s := range steps {
		if !s.Value && !s.Time.IsZero() {
			labels = append(labels, loggedLabel(s))
		}
	}
	return labels
}

// offersLabels reports whether a node may store labels with the rows.
func (p *part) offersLabels() bool { return p.History && p.event != nil && p.event.Decider != nil }

// labelSet has a bit for each label of each line.
type labelSet []uint8

func (p *part) labelBit(name string) uint8 { return 1 << spec.Index(p.event.Labels, name) }

func (p *part) addLabel(set *labelSet, line int, label string) {
	*set = append(*set, make([]uint8, max(0, line+1-len(*set)))...)
	(*set)[line] |= p.labelBit(label)
}

func (p *part) hasLabel(set labelSet, line int, label string) bool {
	return label != "" && line < len(set) && set[line]&p.labelBit(label) != 0
}

// hasStored reports whether the row of a line holds a label.
func (p *part) hasStored(line int, label string) bool { return p.hasLabel(p.storedLabels, line, label) }

// countSkipped counts an event of an earlier run. If it is a label, its row may still be on its way.
func (p *part) countSkipped(it *item) {
	p.report.AlreadyImported++
	if it.label != "" && p.offersLabels() {
		p.addLabel(&p.skippedLabels, it.line, it.label)
	}
}

// noteStoredLabels takes ascending indexes among the labels that the request has offered.
func (r *appRequest) noteStoredLabels(stored []uint32) {
	offered := uint32(0)
	for _, i := range r.items {
		it := &r.batch.items[i]
		for _, l := range it.falseLabels {
			if _, found := slices.BinarySearch(stored, offered); found {
				it.part.addLabel(&it.part.storedLabels, it.line, l.name)
			}
			offered++
		}
	}
}

// dropStoredLabels removes the labels that rows of the same batch hold, and reports whether any event remains.
func (r *appRequest) dropStoredLabels(outcomes []outcome) bool {
	r.items = slices.DeleteFunc(r.items, func(i int) bool {
		it := &r.batch.items[i]
		outcomes[i].inRow = it.part.hasStored(it.line, it.label)
		return outcomes[i].inRow
	})
	return len(r.items) > 0
}

// logStoredLabels counts the labels that a batch's rows hold, and logs them as a finished batch. It precedes the end of
// the rows' batch, so that no later run sends them as events.
func (s *sender) logStoredLabels(ctx context.Context, b *batch, outcomes []outcome) error {
	var labels []item
	for i, row := range b.items {
		for _, l := range row.falseLabels {
			if !row.part.hasStored(row.line, l.name) {
				continue
			}
			labels = append(labels, item{part: row.part, time: row.time, identity: l.identity, content: l.content})
			switch {
			case row.part.hasLabel(row.part.skippedLabels, row.line, l.name):
			case outcomes[i].duplicate:
				row.part.report.AlreadyImported++
			default:
				row.part.report.Published++
			}
		}
	}
	for items := range slices.Chunk(labels, batchEvents) {
		logged := &batch{items: items}
		err := s.announce(ctx, logged)
		for _, grain := range logged.grains {
			if err == nil {
				err = s.writeLog(ctx, grain, &importlogv1.Finished{})
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}
