package plan

import (
	"slices"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// WithLabelPaths returns a copy of a spec in which a label that reads other paths is a new label. A label from before
// release 0.7.0 has no hash of its paths, and keeps its id until they change.
func WithLabelPaths(app *pb.App, s *appv1.Spec) *appv1.Spec {
	s = proto.CloneOf(s)
	for _, l := range s.Labels {
		paths := labelPaths(s, l)
		known := pathHashes(app, describeLabel(s, l))
		hash, isKnown := known[paths]
		needsHash := paths != ""
		for _, other := range known {
			needsHash = needsHash || other == 0
		}
		if !isKnown && needsHash {
			hash = max(1, uint32(xxhash.Sum64String(paths)))
		}
		l.PathsHash = hash
	}
	return s
}

// pathHashes returns the hashes of an app's labels with a definition, by their paths.
func pathHashes(app *pb.App, definition string) map[string]uint32 {
	hashes := map[string]uint32{}
	for _, s := range []*appv1.Spec{app.Pending.GetSpec(), app.Active.GetSpec()} {
		for _, l := range s.GetLabels() {
			if describeLabel(s, l) == definition {
				hashes[labelPaths(s, l)] = l.PathsHash
			}
		}
	}
	return hashes
}

// labelPaths describes the paths that [describeLabel] leaves out: those of the ids, times, items and values.
func labelPaths(s *appv1.Spec, label *appv1.LabelSpec) string {
	labelled := spec.Find(s.Events, label.Event)
	fields := []*appv1.Field{spec.Find(labelled.Fields, labelled.Id)}
	for _, source := range label.Sources {
		event := spec.Find(s.Events, source.Event)
		used := spec.FieldsIn(source.Value, event)
		for _, name := range []string{source.Field, source.Item, event.Time} {
			used = append(used, spec.Find(event.Fields, name))
		}
		fields = slices.Concat(fields, spec.WithInputs(event, used...))
	}
	return describePaths(fields)
}
