package aggregate

import (
	"slices"
	"strconv"
	"strings"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Eraser removes some texts from samples and states. A sample with such a text is forgotten, so it still counts.
type Eraser struct {
	// Erases selects the texts of a series.
	Erases func(series uint32, text string) bool
	// Paired has the series of together. They lose the keys themselves.
	Paired []uint32
}

// Samples returns encoded samples without the texts.
func (x Eraser) Samples(data []byte) []byte {
	var b Builder
	Samples(&pb.Update{Samples: data}, func(series uint32, s Sample) {
		switch kind := s.Kind &^ removal; {
		case s.Text == "":
		case kind == Visit:
			if _, key, _ := strings.Cut(s.Text, "/"); x.Erases(series, key) {
				return
			}
		case kind != Plain:
			if x.Erases(series, s.Text) {
				return
			}
		case x.selects(series, s.Value, s.Text):
			s.Text = forgottenText
		}
		b.Add(series, s)
	})
	return b.Update.GetSamples()
}

// Entity unpacks and edits one. Erases also gets the texts that are no longer in a series but still in the packed
// bytes, because the tail has displaced them. Packing the entity again removes those.
func (x Eraser) Entity(e *pb.Entity) error {
	packed := e.Packed
	err := Unpack(e)
	if err != nil {
		return err
	}
	for _, s := range e.Series {
		x.Series(s)
	}
	_, _, tail, _ := split(packed)
	if len(tail) == 0 {
		return nil
	}
	for u := (unpacker{data: tail}); len(u.data) > 0; {
		x.Samples(u.bytes())
	}
	return x.Entity(&pb.Entity{Packed: packed[:len(packed)-len(tail)]})
}

// Series edits one in place.
func (x Eraser) Series(s *pb.Series) {
	for i, text := range slices.Backward(s.Texts) {
		if !slices.Contains(x.Paired, s.Id) {
			if x.selects(s.Id, s.Values[i], text) {
				s.Texts[i] = forgottenText
			}
		} else if x.Erases(s.Id, text) {
			s.Times, s.Values = slices.Delete(s.Times, i, i+1), slices.Delete(s.Values, i, i+1)
			s.Texts = slices.Delete(s.Texts, i, i+1)
		}
	}
	for _, t := range summaries(s) {
		if x.selects(s.Id, t.FirstValue, t.FirstText) {
			t.FirstValue, t.FirstText = 0, forgottenText
		}
		for i, text := range slices.Backward(t.TopTexts) {
			if x.Erases(s.Id, text) {
				t.TopValues, t.TopCounts = slices.Delete(t.TopValues, i, i+1), slices.Delete(t.TopCounts, i, i+1)
				t.TopTexts = slices.Delete(t.TopTexts, i, i+1)
			}
		}
	}
}

// selects tells a whole sample by its value, which is a tag instead of a hash.
func (x Eraser) selects(series uint32, value int64, text string) bool {
	switch {
	case text == "" || text == forgottenText:
		return false
	case value < 0 || value >= 1<<tagBits:
		return x.Erases(series, text)
	case text[0] != wholeList:
		return x.Erases(series, text[1:])
	}
	for rest := text[1:]; rest != ""; {
		length, elements, _ := strings.Cut(rest, ":")
		n, err := strconv.Atoi(length)
		if err != nil || n < 0 || n > len(elements) {
			return false
		}
		if x.selects(series, 0, elements[:n]) {
			return true
		}
		rest = elements[n:]
	}
	return false
}
