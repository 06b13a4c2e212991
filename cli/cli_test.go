package cli

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/client"
)

func TestTerminalWriter(t *testing.T) {
	p := Paint(true)
	styled := p.Red("é") + p.Bold("漢\t") + p.Green("😀") + "\n"
	text := styled + "\x1b]0;title\a\x1b[2J\r\u009b\x9b\u202e\x1b[8m\n"
	want := styled + `\u001b]0;title\u0007\u001b[2J\u000d\u009b` + "\ufffd" + `\u202e\u001b[8m` + "\n"
	for size := 1; size <= len(text); size++ {
		var out bytes.Buffer
		w := &terminalWriter{to: &out, styled: p}
		for part := range slices.Chunk([]byte(text), size) {
			if n, err := w.Write(part); n != len(part) || err != nil {
				t.Fatal(n, err)
			}
		}
		if out.String() != want {
			t.Fatalf("in parts of %d bytes: got %q, want %q", size, &out, want)
		}
	}
}

func TestUsersStylesEndWithTheirLine(t *testing.T) {
	for styled, want := range map[Paint]string{true: "\x1b[32ma\x1b[0m\nb\n", false: `\u001b[32ma` + "\nb\n"} {
		var out bytes.Buffer
		w := &terminalWriter{to: &out, styled: styled}
		if _, err := w.Write([]byte("\x1b[32ma\nb\n")); err != nil || out.String() != want {
			t.Errorf("styled %v: got %q, %v", styled, &out, err)
		}
	}
}

// TestTableFitsTheScreen: where the screen is narrow, columns that may are left out, the last first.
func TestTableFitsTheScreen(t *testing.T) {
	for width, want := range map[int]string{
		0:  "A    N  B      C\n1    2  three  four\n",
		19: "A    N  B      C\n1    2  three  four\n",
		18: "A    N  B\n1    2  three\n",
		12: "A    N\n1    2\n",
		3:  "A    N\n1    2\n",
	} {
		var out bytes.Buffer
		a := &App{Out: &out, Screen: Screen{Width: width}}
		table := a.NewTable("A", ">  N", "?B", "?C")
		if err := errors.Join(table.Row("1", "2", "three", "four"), table.Flush()); err != nil {
			t.Fatal(err)
		}
		if got := out.String(); got != want {
			t.Errorf("on %d columns:\n%s", width, got)
		}
	}
}

// TestUnreachable: what a node said came from a node, though the connection is not known to stand at that moment.
func TestUnreachable(t *testing.T) {
	conn, err := grpc.NewClient("127.0.0.1:1", grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	n := &Conn{connection: conn}
	for _, code := range []codes.Code{codes.DeadlineExceeded, codes.Unavailable} {
		silent := status.New(code, "late")
		said, err := silent.WithDetails(&errdetails.ErrorInfo{Reason: "LATE"})
		if err != nil {
			t.Fatal(err)
		}
		if !n.unreachable(silent, silent.Err()) {
			t.Errorf("%v of nobody is taken for an answer", code)
		}
		if n.unreachable(said, said.Err()) {
			t.Errorf("%v of a node is taken for silence", code)
		}
	}
}

func TestMoments(t *testing.T) {
	now := time.Date(2026, 3, 10, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string]string{
		"2026-03-01":       "2026-03-01T00:00:00Z",
		"2026-03-01 12:30": "2026-03-01T12:30:00Z",
		"10m":              "2026-03-10T11:50:00Z",
		"-10m":             "2026-03-10T11:50:00Z",
		"1d":               "2026-03-09T12:00:00Z",
		"2d12h":            "2026-03-08T00:00:00Z",
		"-2d12h":           "2026-03-08T00:00:00Z",
		"1h2d":             "",
		"2d-12h":           "",
		"2d12":             "",
		"d":                "",
		"200000d":          "", // more than a duration holds
	} {
		got, err := ParseMoment(text, now)
		if (err != nil) != (want == "") || err == nil && got.Format(time.RFC3339) != want {
			t.Errorf("%q is %v, %v; want %s", text, got, err, want)
		}
	}
}

func TestCallReturnsFailures(t *testing.T) {
	noCredentials := &Target{Addresses: []string{"127.0.0.1:1"}, Credentials: client.Credentials{CAFile: "missing.crt"}}
	_, dial := FetchKinds(t.Context(), noCredentials.Call("kind ls"))
	_, stream := noCredentials.Call("tail").NewStream(t.Context(), nil, "")
	for want, err := range map[string]error{"load credentials: ": dial, "tail: a stream needs": stream} {
		if f, ok := errors.AsType[*Failure](err); !ok || !strings.HasPrefix(f.Problem, want) {
			t.Errorf("got %v, want a failure that starts with %q", err, want)
		}
	}
}
