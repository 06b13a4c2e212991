package commands

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/test/testkit"
)

// eventLines are n events for a few grains, each with some bytes of filler.
func eventLines(n, filler int) string {
	var b strings.Builder
	text := strings.Repeat("x", filler)
	for i := range n {
		fmt.Fprintf(&b, `{"specversion":"1.0","id":"e%d","source":"/s","type":"Charged","subject":"account/%d","data":{"x":%q}}`+"\n", i, i%7, text)
	}
	return b.String()
}

// publishing is `granary publish -o json` in a goroutine.
type publishing struct {
	out, err lockedBuffer
	signals  chan os.Signal
	code     chan int
}

func startPublishing(target string, in io.Reader, args ...string) *publishing {
	p := &publishing{signals: make(chan os.Signal, 2), code: make(chan int, 1)}
	go func() {
		code := Run(context.Background(), Environment{
			Args: append([]string{"publish", "-o", "json", "--target", target}, args...), In: in, Out: &p.out, Err: &p.err,
			Getenv: func(string) string { return "" }, Signals: p.signals, Exit: func(int) {},
		})
		if c, ok := in.(io.Closer); ok {
			_ = c.Close() // whoever still writes must not wait for ever
		}
		p.code <- code
	}()
	return p
}

type publishReport struct {
	Read, Published, Duplicates, Refused, Invalid, Unanswered, ProblemsLeftOut int64
	Problems                                                                   []struct {
		Line    int
		Message string
	}
}

func (p *publishing) report(t *testing.T) publishReport {
	t.Helper()
	var r publishReport
	if err := json.Unmarshal([]byte(p.out.String()), &r); err != nil {
		t.Fatalf("%v in %q", err, p.out.String())
	}
	if r.Read != r.Published+r.Duplicates+r.Refused+r.Invalid+r.Unanswered {
		t.Errorf("it does not add up: %+v", r)
	}
	return r
}

// A node refuses a whole call for one event that it cannot read: the others are sent again without it.
func TestPublishGoesOnWithoutWhatIsRefused(t *testing.T) {
	lines := strings.Split(eventLines(10, 0), "\n")
	lines[3] = strings.Replace(lines[3], "e3", "unreadable-3", 1)
	lines[7] = strings.Replace(lines[7], "e7", "unreadable-7", 1)
	for _, keepGoing := range []bool{true, false} {
		fake := startFake(t)
		p := startPublishing(fake.address, strings.NewReader(strings.Join(lines, "\n")), "--batch", "5", fmt.Sprintf("--keep-going=%t", keepGoing), "--retry-for", "0s")
		if code := wait(t, p.code); code != ExitFailed {
			t.Fatalf("exit %d: %s", code, p.err.String())
		}
		r := p.report(t)
		want := publishReport{Published: 8, Refused: 2}
		if !keepGoing {
			want = publishReport{Published: 3, Refused: 1} // those before it: what comes behind must not overtake it
		}
		if r.Published != want.Published || r.Refused != want.Refused || r.Problems[0].Line != 4 || r.Problems[0].Message != "type: there is none" {
			t.Errorf("keep going %t: %+v", keepGoing, r)
		}
	}
}

func TestPublishKeepsTheOrderAndTheBatchSize(t *testing.T) {
	fake := startFake(t)
	p := startPublishing(fake.address, strings.NewReader(eventLines(1234, 0)), "--batch", "100")
	if code := wait(t, p.code); code != ExitDone {
		t.Fatalf("exit %d: %s", code, p.err.String())
	}
	if r := p.report(t); r.Published != 1234 {
		t.Errorf("%+v", r)
	}
	for _, n := range fake.calls {
		if n > 100 {
			t.Errorf("a call of %d events", n)
		}
	}
	for grain := range 7 {
		next := grain
		for _, r := range fake.grains[fmt.Sprintf("account/%d", grain)] {
			if want := fmt.Sprintf("e%d", next); r.GetId() != want {
				t.Fatalf("account/%d: %s where %s should be", grain, r.GetId(), want)
			}
			next += 7
		}
	}
}

func TestPublishCutsBatchesBySize(t *testing.T) {
	fake := startFake(t)
	p := startPublishing(fake.address, strings.NewReader(eventLines(10, 1<<20)))
	if code := wait(t, p.code); code != ExitDone {
		t.Fatalf("exit %d: %s", code, p.err.String())
	}
	if r := p.report(t); r.Published != 10 {
		t.Errorf("%+v", r)
	}
	for _, n := range fake.calls {
		if n > 3 { // four of more than 1 MiB do not fit into 4 MiB
			t.Errorf("a call of %d MiB", n)
		}
	}
}

// TestPublishSurvivesARestart stops the node while the events flow and starts it again.
func TestPublishSurvivesARestart(t *testing.T) {
	fake := startFake(t)
	in, feed := io.Pipe()
	p := startPublishing(fake.address, in, "--batch", "10")
	lines := strings.SplitAfter(eventLines(300, 0), "\n")
	write := func(lines []string) {
		if _, err := io.WriteString(feed, strings.Join(lines, "")); err != nil {
			t.Error(err)
		}
	}
	write(lines[:100])
	awaitEvents(t, fake, 11) // so the first batch has been answered
	fake.server.Stop()
	down, err := net.Listen("tcp", fake.address)
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		write(lines[100:])
		feed.Close()
	}()
	attempt, err := down.Accept() // the node stays away until the command has tried to reconnect
	if err != nil {
		t.Fatal(err)
	}
	attempt.Close()
	down.Close()
	fake.start()
	if code := wait(t, p.code); code != ExitDone {
		t.Fatalf("exit %d: %s", code, p.err.String())
	}
	if r := p.report(t); r.Published+r.Duplicates != 300 {
		t.Errorf("%+v", r)
	}
	total := 0
	for _, records := range fake.grains {
		total += len(records)
	}
	if total != 300 {
		t.Errorf("the node has %d events", total)
	}
}

// awaitEvents waits until the node has taken some events.
func awaitEvents(t *testing.T, fake *fakeNode, n int) {
	t.Helper()
	testkit.Eventually(t, "the node has the events", func() bool {
		fake.mu.Lock()
		defer fake.mu.Unlock()
		total := 0
		for _, records := range fake.grains {
			total += len(records)
		}
		return total >= n
	})
}

// TestPublishSurvivesItsFirstCall: a node that is lost before it has answered anything was there, and may be back.
func TestPublishSurvivesItsFirstCall(t *testing.T) {
	fake := startFake(t)
	fake.setMode("slow")
	p := startPublishing(fake.address, strings.NewReader(eventLines(1, 0)))
	testkit.Eventually(t, "the first call arrives", func() bool {
		fake.mu.Lock()
		defer fake.mu.Unlock()
		return fake.slow > 0
	})
	fake.server.Stop()
	fake.setMode("")
	fake.start()
	if code := wait(t, p.code); code != ExitDone {
		t.Fatalf("exit %d: %s", code, p.err.String())
	}
	if r := p.report(t); r.Published != 1 {
		t.Errorf("%+v", r)
	}
}

func TestPublishGivesUpOnANodeThatStaysAway(t *testing.T) {
	fake := startFake(t)
	in, feed := io.Pipe()
	p := startPublishing(fake.address, in, "--retry-for", "100ms")
	lines := strings.SplitAfter(eventLines(2, 0), "\n")
	if _, err := io.WriteString(feed, lines[0]); err != nil {
		t.Fatal(err)
	}
	awaitEvents(t, fake, 1)
	fake.server.GracefulStop() // the answer leaves before
	if _, err := io.WriteString(feed, lines[1]); err != nil {
		t.Fatal(err)
	}
	feed.Close()
	if code := wait(t, p.code); code != ExitUnreachable {
		t.Errorf("exit %d", code)
	}
	if r := p.report(t); r.Published != 1 || r.Unanswered != 1 {
		t.Errorf("%+v", r)
	}
	if !strings.Contains(p.err.String(), "rerun the command") {
		t.Error(p.err.String())
	}
}

// TestPublishIsInterrupted stops it while it waits for input: it reports its progress.
func TestPublishIsInterrupted(t *testing.T) {
	in, feed := io.Pipe()
	defer feed.Close() // lets the goroutine that reads end, as the process would
	p := startPublishing(startFake(t).address, in, "-o", "table", "--keep-going")
	if _, err := io.WriteString(feed, eventLines(3, 0)+"bad\n"); err != nil {
		t.Fatal(err)
	}
	p.err.await(t, "line 4: ") // reported once the lines before it are answered
	p.signals <- syscall.SIGINT
	if code := wait(t, p.code); code != ExitFailed {
		t.Errorf("exit %d", code)
	}
	if !strings.HasPrefix(p.out.String(), "4 events: 3 published, 1 invalid") ||
		!strings.Contains(p.err.String(), "publish: interrupted") {
		t.Errorf("%s%s", &p.out, &p.err)
	}
}

func TestPublishReaderFails(t *testing.T) {
	fake := startFake(t)
	in, feed := io.Pipe()
	go func() {
		_, _ = io.WriteString(feed, eventLines(3, 0))
		feed.CloseWithError(fmt.Errorf("disk on fire"))
	}()
	p := startPublishing(fake.address, in)
	if code := wait(t, p.code); code != ExitFailed {
		t.Errorf("exit %d", code)
	}
	if r := p.report(t); r.Published != 3 || !strings.Contains(p.err.String(), "cannot read standard input: disk on fire") {
		t.Errorf("%+v, %s", r, p.err.String())
	}
}

// TestProblemsAreBounded has more bad lines than are listed.
func TestProblemsAreBounded(t *testing.T) {
	p := startPublishing("127.0.0.1:1", strings.NewReader(strings.Repeat("bad\n", 1500)), "--keep-going")
	if code := wait(t, p.code); code != ExitFailed {
		t.Errorf("exit %d", code)
	}
	if r := p.report(t); r.Invalid != 1500 || len(r.Problems) != 1000 || r.ProblemsLeftOut != 500 {
		t.Errorf("%d invalid, %d listed, %d left out", r.Invalid, len(r.Problems), r.ProblemsLeftOut)
	}
}

// TestOnATerminal runs what differs there: colours, the bar, and lines above it.
func TestOnATerminal(t *testing.T) {
	fake := startFake(t)
	run := func(no string, args ...string) (string, string) {
		var out, errs bytes.Buffer
		runOn(t.Context(), cli.Screen{ErrTerminal: true, Out: no == "", Err: no == ""}, Environment{
			Args: append(args, "--target", fake.address), In: strings.NewReader(eventLines(20, 0) + "bad\n"), Out: &out, Err: &errs,
			Getenv: func(string) string { return no },
		})
		return out.String(), errs.String()
	}
	out, errs := run("", "publish", "--keep-going")
	if !strings.HasPrefix(out, "21 events: 20 published, 1 invalid") || !strings.Contains(errs, "\x1b[1;31merror:\x1b[0m publish: 1 event not published") ||
		!strings.Contains(errs, "line 21: INVALID_ARGUMENT") {
		t.Errorf("%q %q", out, errs)
	}
	if out, _ := run("", "kind", "ls"); !strings.HasPrefix(out, "\x1b[1mKIND") {
		t.Errorf("%q", out)
	}
	if out, errs := run("1", "kind", "ls"); strings.Contains(out+errs, "\x1b[1") {
		t.Errorf("colours despite NO_COLOR: %q", out+errs)
	}
}

func TestScreenRespectsTheEnvironment(t *testing.T) {
	a := newApp(Environment{In: strings.NewReader(""), Out: io.Discard, Err: os.Stderr, Getenv: func(string) string { return "" }})
	if s := a.Screen; s.InTerminal || bool(s.Out) {
		t.Errorf("a buffer was taken for a terminal: %+v", s)
	}
	if cli.Paint(false).Red("x") != "x" || cli.Paint(true).Red("x") == "x" {
		t.Error("paint")
	}
}
