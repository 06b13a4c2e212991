package lives_test

import (
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	model "github.com/granary-dev/granary/test/lives"
)

const labelDelay = 67 * time.Minute

// importedFile has rows of one type, and the labels from their label column, in order of time.
type importedFile struct {
	id     string
	events []model.Event
}

func (g *generator) importFile() {
	eventType := pick(g, "pay", "pay", "pay", "dispute", "update")
	span := pick(g, 24, 100)
	events := g.request(eventType, 1+g.IntN(5), func() time.Duration {
		return g.clock - time.Duration(g.IntN(span))*time.Hour
	})
	if eventType == "pay" && g.chance(0.4) {
		for _, p := range events {
			events = append(events, model.Event{Type: "fraud_label", ID: p.ID, Pay: p.ID, At: p.At + labelDelay,
				Fraud: g.chance(0.5), FromColumn: true})
		}
	}
	sortByTime(events)
	g.addImport(events)
}

func (g *generator) addImport(events []model.Event) {
	f := importedFile{g.name("file"), events}
	g.files = append(g.files, f)
	g.add("import "+f.id+describe(events), func(r *run) { r.importFile(f) })
}

// importFile sends the requests of `granary import app --history`.
func (r *run) importFile(f importedFile) {
	if len(r.find(f.events[0])) > 0 { // an earlier import of the rows was not undone
		return
	}
	for rest := slices.Clone(f.events); len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].Type == rest[0].Type {
			n++
		}
		stored := r.importRows(f.id, rest[:n], rest[n:])
		r.imports[f.id] = append(r.imports[f.id], stored...)
		rest = slices.DeleteFunc(rest, func(e model.Event) bool {
			return slices.ContainsFunc(stored, func(s *model.Record) bool { return s.Type == e.Type && s.ID == e.ID })
		})
	}
}

// importRows also offers the rows' false labels from the later events, which the node may store with the rows.
func (r *run) importRows(id string, rows, later []model.Event) []*model.Record {
	r.prepare(slices.Concat(rows, later))
	req := newRequest(rows...)
	req.History = true
	req.FromFile = true
	req.ImportId = id
	var offered []model.Event
	for _, e := range later {
		row := slices.IndexFunc(rows, func(p model.Event) bool { return p.ID == e.Pay })
		if row >= 0 && e.FromColumn && !e.Fraud {
			offered = append(offered, e)
			req.FalseLabels = append(req.FalseLabels,
				&appv1.FalseLabel{Index: uint32(row), Name: "fraud", Time: timestamp(e.At)})
		}
	}
	res := must(r.apps().SendEvents(r.ctx, req))
	stored := r.store(rows, model.Imported, res)
	for _, i := range res.StoredLabels {
		stored = append(stored, r.model.Store(r.app(), offered[i], model.Imported, model.Decision{}))
	}
	return stored
}

// undo may go on to import the same file or a corrected one.
func (g *generator) undo() {
	if len(g.files) == 0 {
		g.importFile()
		return
	}
	f := pick(g, g.files...)
	g.add("undo "+f.id, func(r *run) { r.undo(f.id) })
	switch g.IntN(3) {
	case 0:
		g.addImport(f.events)
	case 1:
		g.addImport(corrected(f.events))
	}
}

func corrected(events []model.Event) (fixed []model.Event) {
	for _, e := range events {
		e.Cents = 1000 - e.Cents
		if e.Type == "pay" {
			e.Keys = maps.Clone(e.Keys)
			e.Keys["card"] = 1
		}
		fixed = append(fixed, e)
	}
	return fixed
}

func (r *run) undo(id string) {
	records := r.imports[id]
	if len(records) == 0 || slices.ContainsFunc(records, r.isErased) { // "Undo before you delete a key"
		return
	}
	r.settle()
	req := &appv1.UndoImportRequest{App: "a", ImportId: id}
	for more := true; more; more = req.PageToken != "" {
		req.PageToken = must(appv1.NewRetractionServiceClient(r.conn).UndoImport(r.ctx, req)).NextPageToken
	}
	for _, record := range records {
		r.model.Retract(record)
		record.Undone = true
	}
}

func timestamp(at time.Duration) *timestamppb.Timestamp { return timestamppb.New(model.Epoch.Add(at)) }
