package membership

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"
)

// TestLines: what memberlist logs comes out once, at the right level, and strangers are named once.
func TestLines(t *testing.T) {
	out := &logged{}
	now := begin
	l := newLines(t.Context(), slog.New(slog.NewTextHandler(out, &slog.HandlerOptions{Level: slog.LevelDebug,
		ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey {
				return slog.Attr{}
			}
			return a
		}})), "ours", func() time.Time { return now })
	in := func(format string, args ...any) { _, _ = fmt.Fprintf(l, format+"\n", args...) }
	for port := range 5 {
		in("[ERR] memberlist: discarding packet with unacceptable label \"th\\\"eirs\": from=10.0.0.1:%d", port)
		in("[ERR] memberlist: discarding stream with unacceptable label \"\": from=10.0.0.2:%d", port)
		in("[ERR] memberlist: discarding packet with unacceptable label \"\": from=10.0.0.2:%d", port)
		in("[ERR] memberlist: Decrypt packet failed: no installed keys could decrypt the message from=10.0.0.3:%d", port)
		in("[ERR] memberlist: Failed to send ping: no route to 10.0.0.%d", port)
		in("[INFO] memberlist: Suspect x has failed, no acks received")
	}
	now = now.Add(lineRest)
	in("[WARN] memberlist: Failed to send ping: no route to 10.0.0.9")
	in("[ERR] memberlist: Failed to send ping: no route to 10.0.0.9")
	in("[DEBUG] memberlist: %s", strings.Repeat("x", 2*maxLine))
	in("without a level")
	want := strings.Join([]string{
		`level=WARN msg="gossip: ignoring messages from another cluster; ` +
			`check its seeds and both cluster names" theirs="th\\\"eirs" ours=ours from=10.0.0.1`,
		`level=DEBUG msg="gossip: discarding stream with unacceptable label \"\": from=10.0.0.2:0"`,
		`level=WARN msg="gossip: ignoring messages from another cluster; ` +
			`check its seeds and both cluster names" theirs="" ours=ours from=10.0.0.2`,
		`level=WARN msg="gossip: ignoring a message encrypted with an unknown key" from=10.0.0.3`,
		`level=WARN msg="gossip: Failed to send ping: no route to 10.0.0.0"`,
		`level=DEBUG msg="gossip: Suspect x has failed, no acks received"`,
		`level=WARN msg="gossip: Failed to send ping: no route to 10.0.0.9" like_it=4`,
		`level=DEBUG msg="gossip: ` + strings.Repeat("x", maxLine) + `…"`,
		`level=DEBUG msg="gossip: without a level"`, ""}, "\n")
	if out.String() != want {
		t.Errorf("got\n%s\nwant\n%s", out, want)
	}
	ended, end := context.WithCancel(t.Context())
	end()
	l.over = ended
	in("[ERR] memberlist: use of closed network connection")
	if !strings.HasSuffix(out.String(), `level=DEBUG msg="gossip: use of closed network connection"`+"\n") {
		t.Error("closing is a warning")
	}
	l.over = t.Context()
	for i := range 10 * maxLines {
		in("[ERR] memberlist: another line %s", strings.Repeat("y", i%119))
		in("[ERR] memberlist: discarding packet with unacceptable label \"l%d\": from=10.0.0.1:1", i)
	}
	if n := len(l.seen); n > maxLines+1 {
		t.Errorf("%d kinds of lines are kept", n)
	}
	if n := strings.Count(out.String(), "\n"); n > maxLines+10 {
		t.Errorf("%d lines were told", n)
	}
}
