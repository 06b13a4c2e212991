package merchant

import (
	"bytes"
	"slices"

	"github.com/granary-dev/granary/grains/account/fraud"
	"github.com/granary-dev/granary/grains/account/fraud/feature"
	merchantv1 "github.com/granary-dev/granary/proto/granary/merchant/v1"
)

// A late label needs the merchant's model inputs as they were at its charge. A merchant may have millions of charges,
// so it records only the changes.
const (
	maxChanges = 1024
	historyAge = 121 * fraud.Day
)

var (
	sizeV2     = feature.MerchantV1.Size()
	extraBytes = feature.Merchant.Size() - sizeV2
	// noInputs are those of a charge before the first change.
	noInputs = feature.Widen(make([]byte, sizeV2), sizeV2, extraBytes)
)

func inputsSize(s *merchantv1.Merchant) int { return sizeV2 + int(s.ExtraBytes) }

// widen makes room in every change for the inputs of version 3.
func widen(s *merchantv1.Merchant) {
	if s.ExtraBytes == 0 {
		s.FeatureHistory, s.ExtraBytes = feature.Widen(s.FeatureHistory, sizeV2, extraBytes), uint32(extraBytes)
	}
}

// inputsAt returns the packed inputs of the charge at a time.
func inputsAt(s *merchantv1.Merchant, at int64) []byte {
	next, _ := slices.BinarySearch(s.FeatureAtMicros, at+1)
	if next == 0 {
		return noInputs[:inputsSize(s)]
	}
	return s.FeatureHistory[(next-1)*inputsSize(s) : next*inputsSize(s)]
}

// recordInputs records the inputs of a charge before it is counted.
func recordInputs(s *merchantv1.Merchant, features *feature.Vector, at int64) {
	inputs := features.Pack(make([]byte, 0, 32), feature.Merchant)[:inputsSize(s)]
	if bytes.Equal(inputs, inputsAt(s, at)) {
		return
	}
	if at < s.LastAtMicros { // a late charge must not change the inputs of later ones
		addChange(s, at+1, bytes.Clone(inputsAt(s, at+1)))
	}
	addChange(s, at, inputs)

	expired, _ := slices.BinarySearch(s.FeatureAtMicros, s.LastAtMicros-historyAge)
	dropChanges(s, 0, max(0, expired-1))
	for len(s.FeatureAtMicros) > maxChanges {
		i := closestChange(s.FeatureAtMicros)
		dropChanges(s, i, i+1)
	}
}

// addChange keeps the first inputs recorded for a time: later ones may already reflect that charge's label.
func addChange(s *merchantv1.Merchant, at int64, inputs []byte) {
	if i, found := slices.BinarySearch(s.FeatureAtMicros, at); !found {
		s.FeatureAtMicros = slices.Insert(s.FeatureAtMicros, i, at)
		s.FeatureHistory = slices.Insert(s.FeatureHistory, i*inputsSize(s), inputs...)
	}
}

func dropChanges(s *merchantv1.Merchant, from, to int) {
	s.FeatureAtMicros = slices.Delete(s.FeatureAtMicros, from, to)
	s.FeatureHistory = slices.Delete(s.FeatureHistory, from*inputsSize(s), to*inputsSize(s))
}

// closestChange returns the change whose loss leaves the shortest gap. Its charges then get slightly older inputs.
func closestChange(times []int64) int {
	best := 1
	for i := 2; i < len(times)-1; i++ {
		if times[i+1]-times[i-1] < times[best+1]-times[best-1] {
			best = i
		}
	}
	return best
}
