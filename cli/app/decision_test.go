package app

import (
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/granary-dev/granary/apps/serve/appjson"
	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func wantLines(t *testing.T, out string, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		if !regexp.MustCompile("(?m)^" + pattern + "$").MatchString(out) {
			t.Errorf("no line matches %q in:\n%s", pattern, out)
		}
	}
}

func TestDecisionShowsHoldoutAndCutValues(t *testing.T) {
	out := &strings.Builder{}
	a := &cli.App{Out: out}
	d := &appv1.Decision{Id: "p1", Outcome: "approve", Features: []string{"card.note"},
		Holdout: &appv1.Holdout{Outcome: "decline", Rule: "model", Weight: 50},
		Row:     &appv1.FeatureRow{Values: []*appv1.Value{plan.ToProto("x")}, Incomplete: []uint32{0}, Cut: []uint32{0}}}
	err := errors.Join(printDecisions(a, []*appv1.Decision{d}), printDecision(a, d), printFeatures(a, d.Features, d.Row))
	if err != nil {
		t.Fatal(err)
	}
	wantLines(t, out.String(), "p1 +approve .* held out from decline, card.note is cut",
		"held out +instead of decline by model, with weight 50", `card.note +"x" \(cut\)`)
}

func TestExplanationShowsEveryVerdict(t *testing.T) {
	out := &strings.Builder{}
	res := &appv1.ExplainDecisionResponse{Event: "payment", Json: "{}", Verdicts: []*appv1.GivenVerdict{
		{Verdict: "fraud", Reviewer: "key:bob", Note: "stolen"},
		{Verdict: "genuine", Reviewer: "oidc:17", ReviewerName: "Ada", Note: "called her"}}}
	a := &cli.App{Out: out}
	if err := errors.Join(printExplanation(a, "p1", res), a.PrintJSON(appjson.Explanation("p1", res))); err != nil {
		t.Fatal(err)
	}
	wantLines(t, out.String(), ".* fraud +key:bob +stolen", ".* genuine +Ada +called her", `.*"reviewer": ?"oidc:17".*`)
}

func TestStatsShowFaultsAndCoverage(t *testing.T) {
	out := &strings.Builder{}
	model := func(name string, p *appv1.Period) *appv1.ModelStats {
		return &appv1.ModelStats{Model: name, Label: "fraud", Overall: p, Recent: p}
	}
	res := &appv1.GetAppStatsResponse{
		Faults: []*appv1.FaultStats{
			{Event: "login", Fault: appv1.Fault_FAULT_MISSING_FIELD, Name: "ip", Count: 40, Total: 50, Share: 0.8,
				UsualShare: new(0.0001), Raised: true},
			{Event: "login", Fault: appv1.Fault_FAULT_REFUSED, Count: 1, Total: 50, Share: 0.02}},
		Models: []*appv1.ModelStats{model("a", &appv1.Period{Negatives: 9, LeftOut: 7, PassedOnly: true}),
			model("b", &appv1.Period{LeftOut: 7, HeldOut: 2})}}
	err := printStats(&cli.App{Out: out}, &appv1.App{Name: "pay"}, &appv1.AppVersion{}, res, nil)
	if err != nil {
		t.Fatal(err)
	}
	wantLines(t, out.String(), `login +field ip is missing +80.0% +<0.1% +40 of 50 .*`,
		`login +refused as invalid +2.0% +- +1 of 50 .*`,
		`warning +field ip is missing in 80.0% of the recent login events \(usually <0.1%\)`, "a .* mature, passed only",
		"coverage +a on fraud: 7 left out .* only the events that passed or got a label",
		"coverage +b on fraud: 7 left out .* 2 held out .*")
}
