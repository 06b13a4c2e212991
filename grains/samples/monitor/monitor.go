// Package monitor is the kind "monitor": it runs three drift detectors over a series of numbers.
//
// Default thresholds follow the spread of the series, so error rates and latencies both work without configuration.
package monitor

import (
	"cmp"
	"math"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/samples/internal/check"
	monitorv1 "github.com/granary-dev/granary/proto/granary/monitor/v1"
)

// DriftStream receives a [monitorv1.Drift] for each change that a detector finds.
const DriftStream = "monitor.drift"

const (
	maxValue  = 1e100 // keeps sums of squares finite
	maxRecent = 16

	defaultADWINDelta   = 0.002
	defaultPSIPeriod    = 1000
	defaultPSIThreshold = 0.25
)

// Kind declares the kind. A copy may be registered under another name.
var Kind = grains.Kind[*monitorv1.Monitor]{
	Name:           "monitor",
	Version:        2,
	Doc:            "drift detection on a series of numbers: ADWIN, Page-Hinkley and PSI",
	Streams:        []string{DriftStream},
	Handlers:       version(2).handlers(),
	Earlier:        []grains.Logic[*monitorv1.Monitor]{{Version: 1, Handlers: version(1).handlers()}},
	ValidatesFirst: true,
}

// version is a version of the kind. Version 1 does not count clipped values, so its clippingBias is always 0.
type version int

func (v version) handlers() grains.Handlers[*monitorv1.Monitor] {
	return grains.Handlers[*monitorv1.Monitor]{
		grains.On(v.observed), grains.On(configure).AdminOnly(), grains.Query(status),
	}
}

// result is the outcome of a detector's test. The zero value means no drift.
type result struct{ statistic, threshold float64 }

func (r result) drifted() bool { return math.Abs(r.statistic) > r.threshold }

func (v version) observed(t *grains.Turn, s *monitorv1.Monitor, e *monitorv1.Observed) error {
	if err := check.Range("value", e.Value, -maxValue, maxValue); err != nil {
		return err
	}
	if s.Adwin == nil {
		restart(s)
	}
	testMean(t, s, v.summarize(s, e.Value, clipIsolated(s, e.Value)))
	v.calibrate(t, s, e.Value)
	report(t, s, monitorv1.Detector_DETECTOR_PSI, psi(s.Psi, e.Value, s.Settings))
	s.Count++
	return nil
}

func testMean(t *grains.Turn, s *monitorv1.Monitor, value *monitorv1.Summary) {
	x, delta := value.Mean, cmp.Or(s.Settings.GetAdwinDelta(), defaultADWINDelta)
	report(t, s, monitorv1.Detector_DETECTOR_ADWIN, adwin(s.Adwin, value, delta))
	report(t, s, monitorv1.Detector_DETECTOR_PAGE_HINKLEY, pageHinkley(s.PageHinkley, x, s.Adwin.Total, s.Settings))
}

func report(t *grains.Turn, s *monitorv1.Monitor, detector monitorv1.Detector, r result) {
	if !r.drifted() {
		return
	}
	drift := &monitorv1.Drift{
		Detector: detector, Index: s.Count, Time: timestamppb.New(t.EventTime()),
		Statistic: r.statistic, Threshold: r.threshold,
	}
	t.Publish(DriftStream, drift)
	s.DriftCount++
	s.Recent = append(s.Recent[max(0, len(s.Recent)+1-maxRecent):], drift)
}

func configure(_ *grains.Turn, s *monitorv1.Monitor, e *monitorv1.Configure) error {
	if err := cmp.Or(
		check.Range("adwin_delta", cmp.Or(e.AdwinDelta, defaultADWINDelta), 1e-100, 0.5),
		check.Range("page_hinkley_delta", e.PageHinkleyDelta, 0, maxValue),
		check.Range("page_hinkley_threshold", e.PageHinkleyThreshold, 0, maxValue),
		check.Range("psi_period", cmp.Or(e.PsiPeriod, defaultPSIPeriod), minPeriod, maxPeriod),
		check.Range("psi_threshold", e.PsiThreshold, 0, maxValue),
	); err != nil {
		return err
	}
	s.Settings = &monitorv1.Configure{
		AdwinDelta: e.AdwinDelta, PsiPeriod: e.PsiPeriod, PsiThreshold: e.PsiThreshold,
		PageHinkleyDelta: e.PageHinkleyDelta, PageHinkleyThreshold: e.PageHinkleyThreshold,
		PageHinkleyIncreaseOnly: e.PageHinkleyIncreaseOnly,
	}
	restart(s)
	return nil
}

func restart(s *monitorv1.Monitor) {
	s.Adwin = &monitorv1.Adwin{Total: &monitorv1.Summary{}}
	s.PageHinkley = &monitorv1.PageHinkley{}
	s.Psi = &monitorv1.Psi{}
	s.First, s.Outliers = nil, 0
}

func status(_ *grains.View, s *monitorv1.Monitor, _ *monitorv1.Status) (*monitorv1.Report, error) {
	window := s.Adwin.GetTotal()
	return &monitorv1.Report{
		Count: s.Count, WindowCount: window.GetCount(), Mean: window.GetMean(), StandardDeviation: deviation(window),
		Psi: s.Psi.GetLast(), DriftCount: s.DriftCount, Recent: s.Recent,
	}, nil
}
