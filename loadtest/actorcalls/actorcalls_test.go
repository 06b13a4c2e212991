package actorcalls

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/loadtest/driver"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

const (
	tillApp    = "app: shop\nedition: 2\nactors:\n  till: {file: till.star, state: {total: 0}}\n"
	tillScript = `def add(ctx, n):
    if n % 4 == 0:
        reject("not %d" % n)
    ctx.state["total"] += n // n

def crash(ctx):
    return 1 // 0
`
)

var tillSpec = &appv1.Spec{App: "shop", Actors: []*appv1.ActorSpec{{
	Name: "till", Methods: []*appv1.ActorMethod{{Name: "add", Required: []string{"n"}}, {Name: "crash"}},
}}}

func newFeed(t *testing.T, o Options) *Feed {
	t.Helper()
	f, err := New(tillSpec, o)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

type limited struct {
	*Feed
	left int
}

func (l *limited) Next() (Call, error) {
	l.left--
	if l.left < 0 {
		return nil, io.EOF
	}
	return l.Feed.Next()
}

func send(t *testing.T, f *Feed, conn grpc.ClientConnInterface, calls int, o driver.Options) *driver.Report {
	t.Helper()
	w := f.Driver()
	w.Next = (&limited{f, calls}).Next
	o.Conns, o.Callers, f.giveUp = []grpc.ClientConnInterface{conn}, 8, o.GiveUp
	r, err := driver.Run(t.Context(), w, o, nil)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// lossy loses the first answer to each call.
type lossy struct {
	grpc.ClientConnInterface
	seen sync.Map
}

func (c *lossy) Invoke(ctx context.Context, method string, req, reply any, options ...grpc.CallOption) error {
	err := c.ClientConnInterface.Invoke(ctx, method, req, reply, options...)
	_, repeated := c.seen.LoadOrStore(req, true)
	if _, isCall := req.(Call); isCall && !repeated {
		return status.Error(codes.Unavailable, "the connection broke")
	}
	return err
}

func TestOutcomes(t *testing.T) {
	t.Parallel()
	server, c := testapp.Serve(t)
	_, err := c.ApplyApp(t.Context(),
		&appv1.ApplyAppRequest{Source: tillApp, Scripts: map[string]string{"till.star": tillScript}})
	if err != nil {
		t.Fatal(err)
	}
	patient := driver.Options{Drain: 10 * time.Minute, GiveUp: 10 * time.Minute, Reads: 0.2}

	t.Run("retries count once, and rejections are no errors", func(t *testing.T) {
		for i, run := range []string{"a", "b"} {
			f := newFeed(t, Options{Calls: []string{`till/1 add {"n": {{seq}}}`}, Run: run})
			load := send(t, f, &lossy{ClientConnInterface: server.Conn}, 60, patient)
			r := f.Report()
			if r.Counts != (Counts{Succeeded: 45, Rejected: 15}) || r.Retries < 60 {
				t.Errorf("got %+v", r)
			}
			if load.Acknowledged != 60 || load.Duplicates != 45 || load.Reads.Answered != 15 {
				t.Errorf("got %+v with the reads %+v", load, load.Reads)
			}
			if reasons := r.Methods[0].RejectionReasons; reasons[otherReasons] != 15-maxReasons {
				t.Errorf("got the reasons %v", reasons)
			}
			state, err := appv1.NewActorServiceClient(server.Conn).GetActor(t.Context(),
				&appv1.GetActorRequest{App: "shop", Actor: "till", Key: "1"})
			if want := fmt.Sprintf(`{"total":%d}`, 45*(i+1)); state.GetJson() != want {
				t.Errorf("the state is %s, want %s: %v", state.GetJson(), want, err)
			}
		}
	})

	t.Run("a failure is an error with its line, and is not retried", func(t *testing.T) {
		f := newFeed(t, Options{Calls: []string{"till/2 crash"}, Run: "c"})
		load := send(t, f, server.Conn, 5, patient)
		r := f.Report()
		if r.Counts != (Counts{Errors: 5}) || r.Retries != 0 || load.Refused != 5 {
			t.Errorf("got %+v and %+v", r, load)
		}
		if reasons := fmt.Sprint(r.Methods[0].ErrorReasons); !strings.Contains(reasons, "till.star:7") {
			t.Errorf("got the reasons %s", reasons)
		}
	})
}

// silent answers no call.
type silent struct{ grpc.ClientConnInterface }

func (silent) Invoke(ctx context.Context, _ string, _, _ any, _ ...grpc.CallOption) error {
	<-ctx.Done()
	return status.FromContextError(ctx.Err()).Err()
}

func TestUnansweredCallsAreErrors(t *testing.T) {
	for want, giveUp := range map[string]time.Duration{"after retries": time.Second, "the run ended": time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			f := newFeed(t, Options{Calls: []string{"till/1 crash"}})
			load := send(t, f, silent{}, 3, driver.Options{GiveUp: giveUp})
			r := f.Report()
			if r.Errors != 3 || load.Unknown != 3 || !strings.Contains(fmt.Sprint(r.Methods[0].ErrorReasons), want) {
				t.Errorf("got %+v and %+v, want %q", r.Methods[0], load, want)
			}
		})
	}
}

func TestMixFollowsWeightsAndSeed(t *testing.T) {
	o := Options{Calls: []string{`till/{{int 1 99}} add {"n": 1}`, "till/0 crash", "till/a/b\ncrash"}}
	o.Mix = []uint{3, 0, 1}
	first, second, counts := newFeed(t, o), newFeed(t, o), map[string]int{}
	for range 2000 {
		a, errA := first.Next()
		b, errB := second.Next()
		if errA != nil || errB != nil || a.Key != b.Key {
			t.Fatalf("got %v, %v and %v, %v", a, errA, b, errB)
		}
		counts[a.Key]++
	}
	if counts["0"] > 0 || counts["a/b"] < 420 || counts["a/b"] > 580 || len(counts) != 100 {
		t.Errorf("calls by key: %v", counts)
	}
}

var mistakes = map[string]string{
	"till add":                    "want ACTOR/KEY METHOD",
	"till/1":                      "want ACTOR/KEY METHOD",
	"til/1 add":                   `did you mean "till"`,
	"till/ crash":                 "invalid key",
	"till/1 crsh":                 `did you mean "crash"`,
	"till/1 add":                  "the argument n is missing",
	`till/1 add {"n": 1, "m": 1}`: `unknown argument "m"`,
	"till/1 add {n: 1}":           "the arguments `{n: 1}`",
	"till/1 add [1]":              "must be a JSON object",
	"till/{{zipff 9 2}} crash":    "the generators are",
	"till/{{int 9 1}} crash":      "ascending order",

	`till/1 add {"n": "{{text 300000}}"}`:                      "at most 262144",
	`till/1 {{if chance 0.02}}ad{{else}}add{{end}} {"n": 1.5}`: `unknown method "ad"`,
}

func TestMistakes(t *testing.T) {
	for text, want := range mistakes {
		_, err := New(tillSpec, Options{Calls: []string{"till/1 crash", text}})
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "call 2") {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
	for want, mix := range map[string][]uint{"one weight for each": {1, 1}, "above 0": {0}, "at most": {1 << 30}} {
		_, err := New(tillSpec, Options{Calls: []string{"till/1 crash"}, Mix: mix})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want %q", mix, err, want)
		}
	}
}

// FuzzCall leaves out templates, which could loop for any time.
func FuzzCall(f *testing.F) {
	f.Add(` till/1  add {"n": 1} `)
	for text := range mistakes {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(text, "{{") {
			return
		}
		feed, err := New(tillSpec, Options{Calls: []string{text}})
		if err != nil {
			return
		}
		call, err := feed.Next()
		if err != nil || !strings.HasPrefix(strings.TrimSpace(text), "till/"+call.Key) {
			t.Errorf("got %v, %v", call, err)
		}
	})
}
