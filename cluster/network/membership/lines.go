package membership

import (
	"context"
	"log/slog"
	"net"
	"regexp"
	"strings"
	"sync"
	"time"
)

// lines takes what memberlist logs, as lines of text, to slog: errors and warnings as warnings, all else as debug. What
// anybody can cause by sending packets is told once for each sender, and no line comes oftener than every ten seconds.
type lines struct {
	log     *slog.Logger
	cluster string
	now     func() time.Time
	over    context.Context // when it has ended this node is closing, and what fails is no news

	mu   sync.Mutex
	seen map[string]*times
}

// times is how often a line came.
type times struct {
	told   time.Time
	hidden int // since then
}

const (
	maxLines = 256 // kinds of lines that are told apart
	maxLine  = 400 // bytes of a line that are told
	lineRest = 10 * time.Second
	nagRest  = 10 * time.Minute // between two words about the same wrong key
)

var (
	foreign = regexp.MustCompile(`^discarding (packet|stream) with unacceptable label ("(?:[^"\\]|\\.)*"): from=(\S+)`)
	from    = regexp.MustCompile(`from=(\S+)`)
	digits  = regexp.MustCompile(`[0-9]+`)
)

func newLines(over context.Context, log *slog.Logger, cluster string, now func() time.Time) *lines {
	return &lines{over: over, log: log, cluster: cluster, now: now, seen: map[string]*times{}}
}

// Write takes one line.
func (l *lines) Write(p []byte) (int, error) {
	text := strings.TrimSpace(string(p))
	level := slog.LevelDebug
	if (strings.HasPrefix(text, "[WARN]") || strings.HasPrefix(text, "[ERR")) && l.over.Err() == nil {
		level = slog.LevelWarn
	}
	if _, rest, ok := strings.Cut(text, "] "); ok && text[0] == '[' {
		text = rest
	}
	text = strings.TrimPrefix(text, "memberlist: ")
	if f := foreign.FindStringSubmatch(text); f != nil && f[1] == "stream" && f[2] == `""` {
		level = slog.LevelDebug // a connection that said nothing: somebody looked whether the port is open, or gave up
	} else if f != nil {
		if host := hostOf(f[3]); l.due("label "+f[2]+host, 0) {
			l.log.Warn("gossip: ignoring messages from another cluster; check its seeds and both cluster names",
				"theirs", strings.Trim(f[2], `"`), "ours", l.cluster, "from", host)
		}
		return len(p), nil
	}
	if strings.Contains(text, "no installed keys could decrypt") {
		host := ""
		if f := from.FindStringSubmatch(text); f != nil {
			host = hostOf(f[1])
		}
		if l.due("key "+host, nagRest) {
			l.log.Warn("gossip: ignoring a message encrypted with an unknown key", "from", host)
		}
		return len(p), nil
	}
	if !l.log.Enabled(context.Background(), level) {
		return len(p), nil
	}
	if len(text) > maxLine {
		text = text[:maxLine] + "…"
	}
	if hidden, ok := l.again(digits.ReplaceAllString(text[:min(len(text), 120)], "#"), lineRest); ok {
		var attrs []any
		if hidden > 0 {
			attrs = []any{"like_it", hidden}
		}
		l.log.Log(context.Background(), level, "gossip: "+text, attrs...)
	}
	return len(p), nil
}

func (l *lines) due(key string, rest time.Duration) bool {
	_, ok := l.again(key, rest)
	return ok
}

// again says whether a line may be told, and how many like it were not; rest 0: only once.
func (l *lines) again(key string, rest time.Duration) (hidden int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.now()
	t := l.seen[key]
	if t == nil && len(l.seen) >= maxLines {
		key, rest = "", max(rest, lineRest) // all others are one
		t = l.seen[key]
	}
	if t == nil {
		l.seen[key] = &times{told: now}
		return 0, true
	}
	if rest == 0 || now.Sub(t.told) < rest {
		t.hidden++
		return 0, false
	}
	hidden, t.told, t.hidden = t.hidden, now, 0
	return hidden, true
}

func hostOf(address string) string {
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return address
}
