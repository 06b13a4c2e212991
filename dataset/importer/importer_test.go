package importer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/account"
	"github.com/granary-dev/granary/grains/account/merchant"
	"github.com/granary-dev/granary/grains/system/importlog"
	"github.com/granary-dev/granary/node"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

type number = wrapperspb.Int64Value

// balance has no deduplication of its own.
var balance = grains.Kind[*number]{Name: "balance", Version: 1, Handlers: grains.Handlers[*number]{
	grains.On(func(_ *grains.Turn, s, e *number) error {
		if s.Value+e.Value < 0 {
			return grains.Reject("overdrawn")
		}
		s.Value += e.Value
		return nil
	}),
}}

// faultyConn calls a hook before a batch is marked finished.
type faultyConn struct {
	grpc.ClientConnInterface
	hook func() error
}

func (c faultyConn) Invoke(ctx context.Context, method string, args, reply any, options ...grpc.CallOption) error {
	if ask, ok := args.(*granaryv1.AskRequest); ok && strings.HasSuffix(ask.GetEvent().GetType(), "Finished") {
		if err := c.hook(); err != nil {
			return err
		}
	}
	return c.ClientConnInterface.Invoke(ctx, method, args, reply, options...)
}

var errKilled = status.Error(codes.PermissionDenied, "killed")

// attempt is one run. Spaces separate the lines of its file.
type attempt struct {
	file, conditions string
	report           Report
	err              error
	balance          int64
}

func TestRerunCountsNothingTwice(t *testing.T) {
	const two, timed = "id,value a,1 b,2", "time,value 2023-01-01,1 2023-01-01,1 "
	long := "value" + strings.Repeat(" 1", batchEvents+5)
	conn := startNode(t)
	// Without an id column an edit changes the derived id, so the label would mark a second transaction.
	t.Run("label of an edited row", func(t *testing.T) {
		checkEdit(t, conn, "fraud,amount\n2023-01-01,a,m,1,", "1", "2", Report{Refused: 2})
	})
	// A refunded amount includes the earlier refunds.
	t.Run("second refund of a charge", func(t *testing.T) {
		checkEdit(t, conn, "amount,amount refunded,refund date\n2023-01-01,b,m,9,", "1,2023-01-02", "3,2023-01-05",
			Report{AlreadyImported: 1, Refused: 1})
	})
	for name, attempts := range map[string][]attempt{
		"same rows": {
			{two, "dry", counts(2, 0, 0), nil, 0},
			{two, "", counts(2, 0, 0), nil, 3},
			{"note;VALUE;id x;2,0;b y;1;a", "", counts(0, 2, 0), nil, 3},
			{two, "late", Report{}, ErrAlreadyImported, 3},
			{two, "late force", counts(2, 0, 0), nil, 6},
			{two, "other source", counts(2, 0, 0), nil, 9},
		},
		"edited": {
			{two, "", counts(2, 0, 0), nil, 3},
			{"id,value c,4 a,1 b,20", "late", counts(1, 1, 1), nil, 7},
			{"id,value c,4 a,1 b,20", "late force", counts(1, 2, 0), nil, 27},
		},
		"no ids": {
			{timed + "2023-01-02,5", "", counts(3, 0, 0), nil, 7},
			{timed + "2023-01-01,10 2023-01-02,6", "late", counts(1, 2, 1), nil, 17},
		},
		"killed": {
			{two, "kill", counts(2, 0, 0), errKilled, 3},
			{two + " c,4", "late", counts(1, 0, 2), nil, 7},
			{two, "", counts(0, 2, 0), nil, 7},
		},
		"interrupted": {
			{long, "interrupt", counts(batchEvents, 0, 0), context.Canceled, batchEvents},
			{long, "late", counts(5, batchEvents, 0), nil, batchEvents + 5},
		},
		"rejected": {
			{"id,value a,-1 b,-50 c,9", "", counts(1, 0, 2), nil, 9},
			{"id,value a,-1 b,-5 c,9", "", counts(2, 1, 0), nil, 3},
		},
	} {
		for i, a := range attempts {
			t.Run(fmt.Sprint(name, i), func(t *testing.T) { a.run(t, conn, name) })
		}
	}
}

func TestTogglingHistoryCountsNothingTwice(t *testing.T) {
	conn := startNode(t)
	for _, history := range []bool{false, true} {
		// The account rejects the second row, because its id is that of a charge from another source.
		const header = "id,time,account,merchant,amount,fraud\n"
		rows := fmt.Sprintf("a,2023-01-01,%v,m,1,1\nb,2023-01-02,%[1]v,m,2,\nr,2023-01-03,%[1]v,m,-1,\n", history)
		for i, run := range []struct {
			rows, source    string
			history, killed bool
			want            Report
		}{
			{fmt.Sprintf("b,2023-01-02,%v,m,7,", history), "other", history, false, counts(1, 0, 0)},
			{rows, "", history, true, counts(3, 0, 1)},
			{rows, "", !history, true, counts(0, 3, 1)},
			{rows + fmt.Sprintf("c,2023-01-04,%v,m,4,", history), "", !history, false, counts(1, 3, 1)},
			{rows, "", history, false, counts(0, 3, 1)},
			{fmt.Sprintf("a,2023-01-01,%v,m,1,", history), "other", !history, false, counts(1, 0, 0)},
		} {
			set, err := dataset.FromStream("", strings.NewReader(header+run.rows), dataset.ReadTransactions)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(set.Close)
			o := Options{
				Conn: conn, Kind: "account", IDWindow: time.Hour, RetryFor: time.Minute, Timeout: time.Minute,
				Source: run.source, History: run.history, Progress: func(string, int, int) {},
				Reject: func(e *tabular.RowError) error {
					if e.Line != 3 || strings.Contains(e.Problem, "different body") {
						t.Errorf("run %d: %v", i, e)
					}
					return nil
				},
			}
			if run.killed {
				o.Conn = faultyConn{conn, func() error { return errKilled }}
			}
			got, err := runOne(t.Context(), Transactions(set, 0), o)
			if got != run.want || (err != nil) != run.killed {
				t.Errorf("history %v, run %d: got %+v, %v; want %+v", history, i, got, err, run.want)
			}
		}
		var profile accountv1.ProfileReply
		_, err := client.Query(t.Context(), conn, fmt.Sprint("account/", history), &accountv1.Profile{}, &profile)
		if err != nil || profile.Count != 3 || profile.MeanCents != 400 || profile.FraudCount != 1 {
			t.Errorf("history %v: profile %v, %v", history, &profile, err)
		}
	}
}

// checkEdit imports a file of two events without ids, and then the same with another ending.
func checkEdit(t *testing.T, conn grpc.ClientConnInterface, start, before, after string, edited Report) {
	o := Options{
		Conn: conn, Kind: "account", IDWindow: time.Hour, RetryFor: time.Minute, Timeout: time.Minute,
		Reject: func(*tabular.RowError) error { return nil }, Progress: func(string, int, int) {},
	}
	for i, want := range []Report{{Published: 2}, edited} {
		file := "time,account,merchant," + start + []string{before, after}[i]
		set, err := dataset.ReadTransactions(t.Context(), strings.NewReader(file),
			dataset.Options{Options: tabular.Options{Map: map[string]string{"id": ""}}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(set.Close)
		if got, err := runOne(t.Context(), Transactions(set, 0), o); got != want || err != nil {
			t.Errorf("run %d: got %+v, %v; want %+v", i, got, err, want)
		}
	}
}

func (a attempt) run(t *testing.T, conn grpc.ClientConnInterface, key string) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	is := func(condition string) bool { return strings.Contains(a.conditions, condition) }
	schema := &dataset.Schema{Kind: balance.Name, Message: new(number).ProtoReflect().Descriptor()}
	set, err := schema.Read(ctx, strings.NewReader(strings.ReplaceAll(a.file, " ", "\n")),
		dataset.Options{Options: tabular.Options{Set: map[string]string{dataset.KeyField: key}}})
	if err != nil {
		t.Fatal(err)
	}
	defer set.Close()
	o := Options{
		Conn: conn, Kind: balance.Name, IDWindow: time.Hour, Force: is("force"), DryRun: is("dry"),
		RetryFor: time.Minute, Timeout: time.Minute,
		Reject: func(*tabular.RowError) error { return nil }, Progress: func(string, int, int) {},
	}
	switch {
	case is("late"):
		o.IDWindow = -time.Hour
	case is("other source"):
		o.Source = "other"
	case is("kill"):
		o.Conn = faultyConn{conn, func() error { return errKilled }}
	case is("interrupt"):
		o.Conn = faultyConn{conn, func() error { cancel(); return nil }}
	}
	if report, err := runOne(ctx, Events(set, schema), o); report != a.report || !errors.Is(err, a.err) {
		t.Errorf("got %+v, %v; want %+v, %v", report, err, a.report, a.err)
	}
	var state number
	got, err := granaryv1.NewGrainServiceClient(conn).Get(t.Context(),
		&granaryv1.GetRequest{Grain: "balance/" + key, Format: granaryv1.StateFormat_STATE_FORMAT_PROTOBUF})
	if err != nil || got.GetState().UnmarshalTo(&state) != nil || state.Value != a.balance {
		t.Errorf("balance %d, %v; want %d", state.Value, err, a.balance)
	}
}

func startNode(t *testing.T) grpc.ClientConnInterface {
	kinds, _ := grains.NewCatalog(balance.MustDefine(), importlog.Kind.MustDefine(),
		account.Kind.MustDefine(), merchant.Kind.MustDefine())
	return testnode.Serve(t, node.ProcessOptions{Options: node.Options{Catalog: kinds}}).Conn
}

// flakyGateway refuses any request with the event "bad", and asks once for a retry of the event "busy".
type flakyGateway struct {
	grpc.ClientConnInterface
	seen []string
}

func (g *flakyGateway) Invoke(_ context.Context, _ string, args, reply any, _ ...grpc.CallOption) error {
	events, response := args.(*granaryv1.PublishRequest).Events, reply.(*granaryv1.PublishResponse)
	if slices.ContainsFunc(events, func(e *granaryv1.Event) bool { return e.Id == "bad" }) {
		return status.Error(codes.InvalidArgument, "invalid")
	}
	for _, e := range events {
		r := &granaryv1.Result{Position: e.Id}
		if e.Id == "busy" && !slices.Contains(g.seen, e.Id) {
			r.Status = status.New(codes.Unavailable, "later").Proto()
		}
		g.seen, response.Results = append(g.seen, e.Id), append(response.Results, r)
	}
	return nil
}

func TestPublishRetriesAndIsolatesInvalidEvents(t *testing.T) {
	g, results := &flakyGateway{}, make([]*granaryv1.Result, 4)
	err := Options{Conn: g, RetryFor: time.Minute, Timeout: time.Minute}.publish(t.Context(),
		[]*granaryv1.Event{{Id: "a"}, {Id: "busy"}, {Id: "bad"}, {Id: "b"}}, results)
	got := fmt.Sprint(g.seen)
	for _, r := range results {
		got += " " + r.GetPosition() + r.GetStatus().GetMessage()
	}
	if err != nil || got != "[a busy busy b] a busy invalid b" {
		t.Errorf("got %s, %v", got, err)
	}
}

// If a hash changes, clusters no longer recognize the rows that they have imported.
func TestHashesAreStable(t *testing.T) {
	const file = "id,time,account,merchant,amount,fraud,user,product,rating,key,value\n1,2023-01-01,a,m,2,1,u,p,3,k,4"
	schema := &dataset.Schema{Message: new(number).ProtoReflect().Descriptor()}
	transactions, _ := dataset.FromStream("", strings.NewReader(file), dataset.ReadTransactions)
	ratings, _ := dataset.FromStream("", strings.NewReader(file), dataset.ReadRatings)
	events, _ := dataset.FromStream("", strings.NewReader(file), schema.Read)
	all := record()
	for _, in := range []Input{Transactions(transactions, 0), Ratings(ratings), Events(events, schema)} {
		for it, err := range in.items {
			if err != nil {
				t.Fatal(err)
			}
			all = all.Int(it.identity).Int(it.content)
		}
	}
	if got := hash(all); got != 5325215110111839221 {
		t.Errorf("hash of hashes: %d", got)
	}
}

func counts(published, alreadyImported, refused int) Report {
	return Report{Published: published, AlreadyImported: alreadyImported, Refused: refused}
}

func runOne(ctx context.Context, in Input, o Options) (Report, error) {
	_, reports, err := Merge(ctx, []File{{in, o.File, o.Reject}}, o)
	return reports[0], err
}
