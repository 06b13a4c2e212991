package app

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/cli"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// statsText shows an earlier version of an app whose active version is s.
func statsText(t *testing.T, s *appv1.Spec, res *appv1.GetAppStatsResponse) string {
	t.Helper()
	out := &strings.Builder{}
	app := &appv1.App{Name: "store", Active: &appv1.AppVersion{Number: 2, Spec: s}}
	shown := &appv1.AppVersion{Number: 1, Spec: &appv1.Spec{}}
	err := printStats(&cli.App{Out: out}, app, shown, res, nil)
	if err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestExperimentShowsMinorUnitsAsMoney(t *testing.T) {
	amount := &appv1.VariantAmount{Sum: 1250, PerUnit: &appv1.Estimate{Value: 125},
		PerUnitDifference: &appv1.Estimate{Value: 25, Low: new(-5.0), High: new(55.0)}}
	res := &appv1.GetAppStatsResponse{Experiments: []*appv1.Experiment{{Event: "home",
		Variants: []*appv1.VariantStats{{Name: "learnt", Rates: []*appv1.VariantRate{{Label: "ordered", Amount: amount}}}}}}}
	for field, want := range map[string]string{
		"cents": `12\.50 +1\.250 +\+0\.250 \(-0\.050 to \+0\.550\)`,
		"total": `1250\.00 +125\.000 +\+25\.000 \(-5\.000 to \+55\.000\)`,
	} {
		s := &appv1.Spec{Labels: []*appv1.LabelSpec{{Name: "ordered", Sources: []*appv1.LabelSource{{Amount: field}}}}}
		text := statsText(t, s, res)
		wantLines(t, text, "ordered +learnt +"+want)
		if stated := strings.Contains(text, "minor units divided by 100"); stated != (field == "cents") {
			t.Errorf("%s: the output must state a division exactly if it made one:\n%s", field, text)
		}
	}
}

func TestStatsShowTheLatestFeeds(t *testing.T) {
	changes := &appv1.FeedChanges{Added: 1, Changed: 2, Features: []*appv1.NamedCount{{Name: "stock", Count: 2}}}
	res := &appv1.GetAppStatsResponse{Feeds: []*appv1.Feed{
		{File: "cut.csv", Time: timestamppb.Now(), Rows: 1, Problem: "it lacks 2 of the 3 items"},
		{File: "whole.csv", Time: timestamppb.Now(), Rows: 900, Removed: 3, Changes: changes}}}
	wantLines(t, statsText(t, nil, res), "FEED +TIME +ROWS +ADDED +CHANGED +REMOVED +DETAILS",
		`cut\.csv .* 1 +- +- +0 +it lacks 2 of the 3 items`, `whole\.csv .* 900 +1 +2 +3 +stock 2`)
}
