package plan

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/spec"
)

// An example omits its nulls, so it cannot show whether it was made before an input existed. It therefore starts with a
// stamp, in the form of columns that earlier releases ignore. Their ids are stored.
const (
	versionColumn uint32 = iota + 1
	revisionColumn
)

const featureBytes = 8

// IsStamp reports whether a journaled value must precede the others.
func IsStamp(id uint32) bool { return id == versionColumn }

// Stamp says how current the inputs of an example are.
type Stamp struct {
	// Version is the version of the app that has journaled or computed them. It is 0 for the first one, and for
	// earlier releases.
	Version uint32
	// Revision is that of the HistoryOrder with which they were computed, or 0.
	Revision uint32
	// Partial says that the history could not supply some.
	Partial bool
}

// stampOf returns the journaled value that becomes the stamp of an event's examples.
func (v *Version) stampOf(e *Event) []byte {
	if v.Number <= 1 || len(spec.LearntInputs(v.Spec.Models, e.Name)) == 0 {
		return nil
	}
	c := Column{ID: versionColumn, sampled: true}
	return c.appendValue(nil, int64(v.Number), aggregate.Exact)
}

func appendFeature(features []byte, id uint32, value float32) []byte {
	return binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(features, id), math.Float32bits(value))
}

func decodeFeature(features []byte) (id uint32, value float32) {
	return binary.LittleEndian.Uint32(features), math.Float32frombits(binary.LittleEndian.Uint32(features[4:]))
}

// StampOf returns the stamp of an example.
func StampOf(features []byte) (s Stamp) {
	for ; len(features) >= featureBytes; features = features[featureBytes:] {
		switch id, value := decodeFeature(features); id {
		case versionColumn:
			s.Version, s.Partial = uint32(max(value, -value)), value < 0
		case revisionColumn:
			s.Revision = uint32(value)
		default:
			return s
		}
	}
	return s
}

// SampledColumns returns the indexes of the columns that examples have.
func (e *Event) SampledColumns() (columns []int) {
	for i, c := range e.Columns {
		if c.sampled {
			columns = append(columns, i)
		}
	}
	return columns
}

// Supplied returns a stamp and some columns of a row, for [Merged].
func (e *Event) Supplied(s Stamp, row Row, columns []int) []byte {
	version := float32(s.Version)
	if s.Partial {
		version = -version
	}
	features := appendFeature(nil, versionColumn, version)
	features = appendFeature(features, revisionColumn, float32(s.Revision))
	for _, i := range columns {
		features = appendFeature(features, e.Columns[i].ID, float32(InputOf(row[i], nil)))
	}
	return features
}

// Merged returns an example with what [Event.Supplied] has for it, and with those of its other columns that are kept.
func Merged(example, supplied []byte, kept []uint32) (features []byte) {
	var replaced []uint32
	for feature := range slices.Chunk(supplied, featureBytes) {
		id, value := decodeFeature(feature)
		replaced = append(replaced, id)
		if !math.IsNaN(float64(value)) {
			features = append(features, feature...)
		}
	}
	for feature := range slices.Chunk(example, featureBytes) {
		if id, _ := decodeFeature(feature); slices.Contains(kept, id) && !slices.Contains(replaced, id) {
			features = append(features, feature...)
		}
	}
	return features
}
