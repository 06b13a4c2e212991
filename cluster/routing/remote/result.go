package remote

import (
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/internal/entry"
)

// Numbers of fields in request.proto.
const (
	answerPublished = 1

	publishedRefused   = 1
	publishedWhy       = 2
	publishedLack      = 3
	publishedWatermark = 4
	publishedEpoch     = 5
	publishedLineage   = 6
	publishedResults   = 7

	resultOutcome      = 1
	resultDuplicate    = 2
	resultDeduplicated = 3
	resultSeq          = 4
	resultLineage      = 5
	resultIndex        = 6
	resultOrdinal      = 7
	resultReason       = 8
	resultReply        = 9
	resultDeferred     = 10

	lackKind    = 1
	lackVersion = 2
	lackHave    = 3
	lackGrains  = 4
)

// lineageOf is the lineage that the positions of results share: that of the first one that is in the journal.
func lineageOf(results []actors.Result) uint64 {
	for i := range results {
		if p := &results[i].Position; p.Index != 0 {
			return p.Lineage
		}
	}
	return 0
}

// implied is the lineage of a position that names none.
func implied(index, lineage uint64) uint64 {
	if index == 0 {
		return 0
	}
	return lineage
}

func boolSize(v bool) int {
	if v {
		return 2
	}
	return 0
}

func resultSize(r *actors.Result, lineage uint64) int {
	n := counted(resultOutcome, uint64(r.Outcome)) + boolSize(r.Duplicate) + boolSize(r.Deduplicated) + boolSize(r.Deferred) +
		counted(resultSeq, r.Seq) + counted(resultIndex, r.Position.Index) + counted(resultOrdinal, uint64(r.Position.Ordinal)) + sized(resultReason, r.Reason)
	if r.Position.Lineage != implied(r.Position.Index, lineage) {
		n += 1 + protowire.SizeVarint(r.Position.Lineage)
	}
	if r.Reply != nil {
		n += 1 + protowire.SizeBytes(len(r.Reply))
	}
	return n
}

func appendResult(dst []byte, r *actors.Result, lineage uint64) []byte {
	dst = appendNumber(dst, resultOutcome, uint64(r.Outcome))
	dst = appendBool(dst, resultDuplicate, r.Duplicate)
	dst = appendBool(dst, resultDeduplicated, r.Deduplicated)
	dst = appendNumber(dst, resultSeq, r.Seq)
	if r.Position.Lineage != implied(r.Position.Index, lineage) {
		dst = protowire.AppendVarint(protowire.AppendTag(dst, resultLineage, protowire.VarintType), r.Position.Lineage)
	}
	dst = appendNumber(dst, resultIndex, r.Position.Index)
	dst = appendNumber(dst, resultOrdinal, uint64(r.Position.Ordinal))
	dst = appendText(dst, resultReason, r.Reason)
	if r.Reply != nil {
		dst = protowire.AppendBytes(protowire.AppendTag(dst, resultReply, protowire.BytesType), r.Reply)
	}
	return appendBool(dst, resultDeferred, r.Deferred)
}

func decodeResult(r *actors.Result, data []byte, lineage uint64) error {
	*r = actors.Result{}
	own := false
	for len(data) > 0 {
		f, rest, err := nextField(data)
		if err != nil {
			return err
		}
		data = rest
		want := protowire.VarintType
		switch f.id {
		case resultOutcome:
			r.Outcome, err = decodeOutcome(&f)
		case resultDuplicate:
			r.Duplicate = f.value != 0
		case resultDeduplicated:
			r.Deduplicated = f.value != 0
		case resultSeq:
			r.Seq = f.value
		case resultLineage:
			r.Position.Lineage, own = f.value, true
		case resultIndex:
			r.Position.Index = f.value
		case resultOrdinal:
			r.Position.Ordinal, err = f.number()
		case resultReason:
			r.Reason, want = string(f.bytes), protowire.BytesType
		case resultReply:
			r.Reply, want = f.bytes, protowire.BytesType
		case resultDeferred:
			r.Deferred = f.value != 0
		default:
			continue
		}
		if err == nil {
			err = f.is(want)
		}
		if err != nil {
			return err
		}
	}
	if !own {
		r.Position.Lineage = implied(r.Position.Index, lineage)
	}
	return nil
}

// decodeOutcome reads the number of an outcome. One that this version does not know stays what it is: it is told of as such.
func decodeOutcome(f *field) (actors.Outcome, error) {
	n, err := f.number()
	if err == nil && n > 0xff {
		err = malformed("unknown outcome %d", n)
	}
	return actors.Outcome(n), err
}

func lackSize(l *actors.Lack) int {
	return sized(lackKind, l.Kind) + counted(lackVersion, uint64(l.Version)) + counted(lackHave, uint64(l.Have)) + counted(lackGrains, uint64(l.Grains))
}

// appendPublished writes the answer to a batch that is done.
func appendPublished(dst []byte, b *actors.Batch) []byte {
	lineage := lineageOf(b.Results)
	size := counted(publishedRefused, uint64(b.Refused)) + sized(publishedWhy, b.Why) + counted(publishedWatermark, b.Watermark) +
		counted(publishedEpoch, b.Epoch) + counted(publishedLineage, lineage)
	if b.Lack != nil {
		size += 1 + protowire.SizeBytes(lackSize(b.Lack))
	}
	for i := range b.Results {
		size += 1 + protowire.SizeBytes(resultSize(&b.Results[i], lineage))
	}
	if free := cap(dst) - len(dst); free < size+16 {
		dst = append(make([]byte, 0, len(dst)+size+16), dst...)
	}
	dst = appendHead(dst, answerPublished, size)
	dst = appendNumber(dst, publishedRefused, uint64(b.Refused))
	dst = appendText(dst, publishedWhy, b.Why)
	if l := b.Lack; l != nil {
		dst = appendHead(dst, publishedLack, lackSize(l))
		dst = appendText(dst, lackKind, l.Kind)
		dst = appendNumber(dst, lackVersion, uint64(l.Version))
		dst = appendNumber(dst, lackHave, uint64(l.Have))
		dst = appendNumber(dst, lackGrains, uint64(l.Grains))
	}
	dst = appendNumber(dst, publishedWatermark, b.Watermark)
	dst = appendNumber(dst, publishedEpoch, b.Epoch)
	dst = appendNumber(dst, publishedLineage, lineage)
	for i := range b.Results {
		r := &b.Results[i]
		dst = appendHead(dst, publishedResults, resultSize(r, lineage))
		dst = appendResult(dst, r, lineage)
	}
	return dst
}

// decodePublished reads the outcome of a batch into it.
func decodePublished(b *actors.Batch, data []byte) error {
	b.Refused, b.Why, b.Lack, b.Untaken, b.Watermark, b.Epoch = actors.Folded, "", nil, false, 0, 0
	lineage, results := uint64(0), 0
	for rest := data; len(rest) > 0; {
		var f field
		var err error
		if f, rest, err = nextField(rest); err != nil {
			return err
		}
		want := protowire.VarintType
		switch f.id {
		case publishedRefused:
			b.Refused, err = decodeOutcome(&f)
		case publishedWhy:
			b.Why, want = string(f.bytes), protowire.BytesType
		case publishedLack:
			if want = protowire.BytesType; f.typ == want {
				b.Lack, err = decodeLack(f.bytes)
			}
		case publishedWatermark:
			b.Watermark = f.value
		case publishedEpoch:
			b.Epoch = f.value
		case publishedLineage:
			lineage = f.value
		case publishedResults:
			results++
			want = protowire.BytesType
		default:
			continue
		}
		if err == nil {
			err = f.is(want)
		}
		if err != nil {
			return err
		}
	}
	switch {
	case b.Refused != actors.Folded && results == 0:
		b.Results = nil
		return nil
	case b.Refused != actors.Folded || results != len(b.Events):
		return malformed("%d results for %d events in a batch with outcome %v", results, len(b.Events), b.Refused)
	}
	if cap(b.Results) < results {
		b.Results = make([]actors.Result, results)
	}
	b.Results = b.Results[:results]
	n := 0
	for rest := data; len(rest) > 0; {
		f, behind, err := nextField(rest)
		if err != nil {
			return err
		}
		rest = behind
		if f.id != publishedResults {
			continue
		}
		if err := decodeResult(&b.Results[n], f.bytes, lineage); err != nil {
			return err
		}
		n++
	}
	return nil
}

func decodeLack(data []byte) (*actors.Lack, error) {
	l := &actors.Lack{}
	for len(data) > 0 {
		f, rest, err := nextField(data)
		if err != nil {
			return nil, err
		}
		data = rest
		switch f.id {
		case lackKind:
			l.Kind, err = string(f.bytes), f.is(protowire.BytesType)
		case lackVersion:
			l.Version, err = f.number()
		case lackHave:
			l.Have, err = f.number()
		case lackGrains:
			l.Grains, err = int(f.value), f.is(protowire.VarintType)
		}
		if err != nil {
			return nil, err
		}
	}
	return l, nil
}

// position is the position of a result or a state.
func position(lineage, index uint64, ordinal uint32) entry.Position {
	return entry.Position{Lineage: lineage, Index: index, Ordinal: ordinal}
}
