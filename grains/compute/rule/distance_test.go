package rule

import (
	"math"
	"testing"

	"cel.dev/cel-go/common/types"
)

func TestDistanceIsAccurateAndNeverChanges(t *testing.T) {
	const radians = math.Pi / 180
	var digest uint64
	for i := range 10_000 {
		angle := func(step, limit int) float64 { return float64(i*step%(20*limit+1)-10*limit) / 10 }
		lat1, lon1, lat2, lon2 := angle(37, 90), angle(101, 180), angle(733, 90), angle(1237, 180)
		got := distanceKm(types.Double(lat1), types.Double(lon1), types.Double(lat2), types.Double(lon2)).Value().(float64)
		north, east := math.Sin((lat2-lat1)*radians/2), math.Sin((lon2-lon1)*radians/2)
		h := north*north + math.Cos(lat1*radians)*math.Cos(lat2*radians)*east*east
		if want := 2 * earthRadiusKm * math.Asin(math.Sqrt(h)); !(math.Abs(got-want) < 1e-6) {
			t.Fatalf("(%v, %v) to (%v, %v): got %v, want %v", lat1, lon1, lat2, lon2, got, want)
		}
		digest = 31*digest + math.Float64bits(got)
	}
	if digest != 0xf42e67a793f8dc73 {
		t.Errorf("the results changed; their digest is %#x", digest)
	}
}
