package app_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/cluster/routing/answer"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

// runBacktest returns the last response, with all changed decisions.
func runBacktest(t *testing.T, conn grpc.ClientConnInterface, req *appv1.BacktestAppRequest,
) (*appv1.BacktestAppResponse, error) {
	req.WithChanged = true
	stream, err := appv1.NewBacktestServiceClient(conn).BacktestApp(t.Context(), req)
	all := &appv1.BacktestAppResponse{}
	for err == nil && all.Report == nil {
		var res *appv1.BacktestAppResponse
		if res, err = stream.Recv(); err == nil {
			proto.Merge(all, res)
		}
	}
	return all, err
}

func mustBacktest(t *testing.T, conn grpc.ClientConnInterface, req *appv1.BacktestAppRequest,
) (res *appv1.BacktestAppResponse) {
	t.Helper()
	testkit.Eventually(t, "a free slot", func() bool { // the last backtest releases its own after the report
		var err error
		if res, err = runBacktest(t, conn, req); err != nil && answer.FromStatus(err).Reason != answer.GatewayOverloaded {
			t.Fatal(err)
		}
		return err == nil
	})
	return res
}

func minute(n int) time.Time { return decidingStart.Add(time.Duration(n) * time.Minute) }

// sendRounds sends payments in random order, of which the large ones are reported an hour later.
func sendRounds(c *testapp.Client, from, to int) (decisions []*appv1.Decision) {
	const size = 150
	random := rand.New(rand.NewPCG(1, uint64(from)))
	for first := from; first < to; first += size {
		var payments, labels []string
		for _, i := range random.Perm(size) {
			n, cents := first+i, 100+random.IntN(900)
			if payments = append(payments, paymentAt(n, n/4, n/2, cents)); cents > 850 {
				labels = append(labels, fmt.Sprintf(`{"id":"p%d","at":%d}`, n, minute(n+60).Unix()))
			}
		}
		decisions = append(decisions, c.Send("payment", payments...).Decisions...)
		c.Send("fraud_label", labels...)
	}
	return decisions
}

func TestBacktestReproducesLiveDecisions(t *testing.T) {
	t.Parallel()
	server, c := testapp.Serve(t)
	c.Apply(deciding)
	live := sendRounds(c, 0, 750)
	testkit.Eventually(t, "a decision of the model", func() bool {
		n := len(live)
		live = append(live, c.Decide("payment", paymentAt(n, n, n, 990)))
		return live[n].Rule == "model"
	})
	want := map[string]uint64{}
	for _, d := range live {
		want[d.Rule]++
		if d.Shadow.Rule == "ring" {
			want["ring"]++
		}
	}
	res := mustBacktest(t, server.Conn, &appv1.BacktestAppRequest{Source: deciding})
	r := res.Report
	if len(res.Changed) > 0 || len(r.Changes) > 0 || int(r.Tested.Events) != len(live) || r.Models[0].Source != "journal" {
		t.Errorf("got %v for %d decisions", res, len(live))
	}
	for _, rule := range r.Rules {
		if rule.Tested.Events != want[rule.Name] || !rule.Shadow && !proto.Equal(rule.Tested, rule.Actual) {
			t.Errorf("got %v, want %d events", rule, want[rule.Name])
		}
	}
}

func TestBacktestTakesNoScoreOfAnotherModelWithTheName(t *testing.T) {
	t.Parallel()
	server, c := testapp.Serve(t)
	c.Apply(strings.Replace(deciding, "{learn: fraud}", "{learn: fraud, inputs: [card.tries]}", 1))
	sendRounds(c, 0, 750)
	c.Apply(deciding)
	m := mustBacktest(t, server.Conn, &appv1.BacktestAppRequest{Source: deciding}).Report.Models[0]
	if m.GetAveragePrecision() < 0.9 {
		t.Errorf("only the earlier model cannot see the amounts, but got %v", m)
	}
}

func TestBacktestSeesNothingLater(t *testing.T) {
	t.Parallel()
	server, c := testapp.Serve(t)
	c.Apply(deciding)
	sendRounds(c, 0, 900)
	changed := strings.NewReplacer("over: 10m", "over: 11m", "over: 30d", "over: 29d",
		"device.cards >= 2, then: review, shadow: true", "device.risk > 0, then: review").Replace(deciding)
	decisions := func(req *appv1.BacktestAppRequest) (lines []string, _ *appv1.BacktestReport) {
		req.Source = strings.Replace(changed, "    entity: card\n", "    entity: card\n    otherwise: pass\n", 1)
		res := mustBacktest(t, server.Conn, req)
		for _, d := range res.Changed {
			if d.Time.AsTime().Before(minute(900)) {
				lines = append(lines, d.Id+" "+d.Rule)
			}
		}
		return lines, res.Report
	}
	before, r := decisions(&appv1.BacktestAppRequest{})
	if m := r.Models[0]; m.Source != "trained" || m.GetAveragePrecision() < 0.9 || r.Rules[2].Tested.Positive == 0 {
		t.Fatalf("the changed model has not learnt: %v", r)
	}

	// These reverse the truth about small payments, and add to every window, but only after the events above.
	var labels, payments []string
	for n := range 900 {
		labels = append(labels, fmt.Sprintf(`{"id":"p%d","at":%d}`, n, minute(961).Unix()))
		payments = append(payments, paymentAt(900+n, n, n, 1))
	}
	c.Send("fraud_label", labels...)
	c.Send("payment", payments[:200]...)
	if after, _ := decisions(&appv1.BacktestAppRequest{}); !slices.Equal(after, before) {
		t.Errorf("later events changed the decisions from %v to %v", before, after)
	}
	_, r = decisions(&appv1.BacktestAppRequest{From: timestamppb.New(minute(890)), Until: timestamppb.New(minute(900))})
	if r.Tested.Events != 10 || r.Tested.Positive != 10 {
		t.Errorf("a range of ten events has %v", r.Tested)
	}
}

func TestBacktestsAreBoundedAndEndWithTheirCaller(t *testing.T) {
	t.Parallel()
	server, c := testapp.Serve(t)
	whole := strings.Replace(deciding, "    fields:", "    store: all\n    fields:", 1)
	c.Apply(whole)
	for n := range 40 {
		c.Send("payment", fmt.Sprintf(`{"card":"c%d","note":"%s"}`, n, strings.Repeat("x", 60_000)))
	}
	req := &appv1.BacktestAppRequest{Source: whole + "    otherwise: pass\n", WithChanged: true}
	slow, err := grpc.NewClient(server.Addr(), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(64<<10))
	if err != nil {
		t.Fatal(err)
	}
	defer slow.Close()
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	for range 2 { // these stop reading, so they keep their slots
		stream, err := appv1.NewBacktestServiceClient(slow).BacktestApp(ctx, req)
		if err == nil {
			_, err = stream.Recv()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	_, err = runBacktest(t, server.Conn, req)
	if err == nil || answer.FromStatus(err).Reason != answer.GatewayOverloaded {
		t.Fatalf("a third backtest got %v", err)
	}
	leave()
	if res := mustBacktest(t, server.Conn, req); len(res.Changed) != 40 {
		t.Errorf("got %d changed decisions, want 40", len(res.Changed))
	}
}
