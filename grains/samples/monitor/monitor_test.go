package monitor

import (
	"hash/crc32"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/grainstest"
	monitorv1 "github.com/granary-dev/granary/proto/granary/monitor/v1"
)

func TestKind(t *testing.T) {
	grainstest.Check(t, grainstest.Suite{Kind: Kind.MustDefine(), Generate: generate, Scripts: "testdata"})
}

func generate(t *rapid.T) []grainstest.Event {
	values := grainstest.Evenly(0, math.Copysign(0, -1), 1, 0.1, -maxValue, 1e-300, math.NaN(), math.Inf(1))
	events := []grainstest.Event{{Message: &monitorv1.Configure{PageHinkleyThreshold: values.Draw(t, "threshold")}}}
	for _, x := range rapid.SliceOfN(values, 0, 8).Draw(t, "values") {
		events = append(events, slices.Repeat([]grainstest.Event{{Message: &monitorv1.Observed{Value: x}}}, 12)...)
	}
	return events
}

func observe(t *testing.T, n int, value func(i int) float64) *monitorv1.Monitor {
	t.Helper()
	c := grainstest.NewCluster(t, Kind.MustDefine())
	for i := range n {
		if _, err := c.Publish("monitor/m", grainstest.Event{Message: &monitorv1.Observed{Value: value(i)}}); err != nil {
			t.Fatal(err)
		}
	}
	s := c.State("monitor/m").(*monitorv1.Monitor)
	if published := len(c.Stream(DriftStream)); published != int(s.DriftCount) {
		t.Errorf("published %d of %d drift events", published, s.DriftCount)
	}
	return s
}

func TestShiftIsDetectedAtAnyScale(t *testing.T) {
	for _, scale := range []float64{1e-6, 1, -1e9} {
		r := rand.New(rand.NewPCG(1, 1))
		s := observe(t, 6000, func(i int) float64 { return scale * (r.NormFloat64() + float64(i/3000*2)) })
		found := map[monitorv1.Detector]bool{}
		for _, d := range s.Recent {
			found[d.Detector] = true
			ok := d.Index >= 3000 && d.Index < 3150 && d.Statistic*scale > 0
			if d.Detector == monitorv1.Detector_DETECTOR_PSI {
				ok = d.Index == 3999
			}
			if !ok {
				t.Errorf("scale %v: unexpected drift %v", scale, d)
			}
		}
		if mean := s.Adwin.Total.Mean / scale; len(found) != 3 || math.Abs(mean-2) > 0.1 {
			t.Errorf("scale %v: detectors %v, mean %v; want all three and 2", scale, found, mean)
		}
	}
}

func TestOutlierDoesNotHideShift(t *testing.T) {
	for at, shift := range map[int]float64{0: 2, 10: 2, 500: 2, 600: 1e6} {
		r := rand.New(rand.NewPCG(1, 3))
		s := observe(t, 1200, func(i int) float64 {
			if i == at {
				return 1e12
			}
			return r.NormFloat64() + float64(i/1000)*shift
		})
		found := map[monitorv1.Detector]bool{}
		for _, d := range s.Recent {
			found[d.Detector] = true
		}
		if len(found) != 2 || s.Recent[0].Index < 1000 || math.Abs(s.Adwin.Total.Mean/shift-1) > 0.2 {
			t.Errorf("outlier at %d: drift %v, window %v", at, s.Recent, s.Adwin.Total)
		}
	}
}

func TestStationarySeriesIsQuiet(t *testing.T) {
	for name, value := range map[string]func(*rand.Rand) float64{
		"constant":    func(*rand.Rand) float64 { return 0.1 },
		"rare errors": func(r *rand.Rand) float64 { return float64(r.IntN(300) / 299) },
		"latency":     func(r *rand.Rand) float64 { return 100 * math.Exp(r.NormFloat64()) },
	} {
		r := rand.New(rand.NewPCG(1, 1)) // one generator each, so that map order does not matter
		if s := observe(t, 20_000, func(int) float64 { return value(r) }); s.DriftCount > 0 {
			t.Errorf("%s: %v", name, s.Recent)
		}
	}
}

// rare returns noise, plus size with the given probability.
func rare(r *rand.Rand, probability, size float64) float64 {
	return size*math.Floor(r.Float64()+probability) + r.Float64()/1000
}

// alarms runs the current handler without a cluster, which is fast enough for many seeds.
func alarms(t *testing.T, seed uint64, n int, value func(r *rand.Rand, i int) float64) []*monitorv1.Drift {
	t.Helper()
	r, s, turn := rand.New(rand.NewPCG(1, seed)), &monitorv1.Monitor{}, &grains.Turn{}
	for i := range n {
		if err := version(Kind.Version).observed(turn, s, &monitorv1.Observed{Value: value(r, i)}); err != nil {
			t.Fatal(err)
		}
	}
	return s.Recent
}

func TestRareValuesAreNotDrift(t *testing.T) {
	for _, c := range []struct{ probability, size float64 }{{0.01, 1}, {0.01, -1}, {0.02, 1e9}, {0.02, -1e9}} {
		alarmed := 0
		for seed := range uint64(25) {
			if len(alarms(t, seed, 20_000, func(r *rand.Rand, _ int) float64 { return rare(r, c.probability, c.size) })) > 0 {
				alarmed++
			}
		}
		if alarmed > 1 {
			t.Errorf("%+v: false alarms for %d of 25 seeds", c, alarmed)
		}
	}
}

func TestADWINDetectsShiftsAmongRareValues(t *testing.T) {
	const at = 3000
	for name, c := range map[string]struct {
		before, after, level float64
		outlier              bool
		within               int
	}{
		"rare values begin":          {after: 0.05, within: 1000},
		"rare values become common":  {before: 0.01, after: 0.1, within: 1000},
		"rare values end":            {before: 0.05, within: 2000},
		"new level with rare values": {before: 0.01, after: 0.01, level: 0.3, within: 200},
		"new level after an outlier": {outlier: true, level: 0.0005, within: 300},
	} {
		for seed := range uint64(30) {
			drifts := alarms(t, seed, at+c.within, func(r *rand.Rand, i int) float64 {
				switch {
				case c.outlier && i == int(seed*seed):
					return 1e12
				case i < at:
					return rare(r, c.before, 1)
				}
				return rare(r, c.after, 1) + c.level
			})
			if !slices.ContainsFunc(drifts, func(d *monitorv1.Drift) bool {
				return d.Detector == monitorv1.Detector_DETECTOR_ADWIN && d.Index >= at &&
					d.Statistic*(c.after+c.level-c.before) > 0
			}) {
				t.Errorf("%s, seed %d: %v", name, seed, drifts)
			}
		}
	}
}

// The digest comes from the released code. Its series has clipped values and a false alarm.
func TestVersionOneIsUnchanged(t *testing.T) {
	released := Kind
	released.Version, released.Handlers, released.Earlier = 1, Kind.Earlier[0].Handlers, nil
	c, r := grainstest.NewCluster(t, released.MustDefine()), rand.New(rand.NewPCG(1, 2))
	for range 10_000 {
		event := grainstest.Event{Message: &monitorv1.Observed{Value: rare(r, 0.02, 1e9)}}
		if _, err := c.Publish("monitor/m", event); err != nil {
			t.Fatal(err)
		}
	}
	s := c.State("monitor/m").(*monitorv1.Monitor)
	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(s)
	if got := crc32.ChecksumIEEE(data); err != nil || got != 1923083171 {
		t.Errorf("digest %d, %v; drift %v", got, err, s.Recent)
	}
}

func TestWindowIsBoundedAndMatchesRecount(t *testing.T) {
	const n = maxWindow + 10_001
	a := &monitorv1.Adwin{Total: &monitorv1.Summary{}}
	for i := range n {
		adwin(a, summaryOf(float64(i%7)), defaultADWINDelta)
	}
	var mean, square float64
	for i := n - a.Total.Count; i < n; i++ {
		mean += float64(i%7) / float64(a.Total.Count)
		square += float64(i%7*(i%7)) / float64(a.Total.Count)
	}
	if a.Total.Count > maxWindow || len(a.Buckets) > 60 ||
		math.Abs(a.Total.Mean-mean)+math.Abs(deviation(a.Total)-math.Sqrt(square-mean*mean)) > 1e-9 {
		t.Errorf("%d buckets with %v; want mean %v and mean square %v", len(a.Buckets), a.Total, mean, square)
	}
}

func TestPSIMatchesFormula(t *testing.T) {
	// The share of ones falls from 1/2 to 1/4.
	s := observe(t, 2000, func(i int) float64 { return float64(1 - min(1, i%(2+i/1000*2))) })
	if want := 0.25*math.Log(0.75/0.5) - 0.25*math.Log(0.25/0.5); math.Abs(s.Psi.Last-want) > 1e-3 {
		t.Errorf("PSI = %v, want %v", s.Psi.Last, want)
	}
}

func TestSnapshotsAcrossDrift(t *testing.T) {
	events := []grainstest.Event{{Message: &monitorv1.Configure{PsiPeriod: minPeriod}}}
	for i := range 600 {
		events = append(events, grainstest.Event{Message: &monitorv1.Observed{Value: float64(i%3 + i/300*9)}})
	}
	if err := (grainstest.Suite{Kind: Kind.MustDefine()}).Examine(events); err != nil {
		t.Error(err)
	}
}
