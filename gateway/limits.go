package gateway

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/granary-dev/granary/internal/defaults"
	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/query/sql"
)

// Limit is one of the [Limits] as an operator sees it.
type Limit struct {
	// Name by which it is set, Default as it would be written, and Doc in a sentence.
	Name, Default, Doc string
	set                func(l *Limits, value string) error
}

// LimitList are all limits, in the order in which they are met.
func LimitList() []Limit {
	var d Limits
	_ = d.fill() // the defaults go together
	return []Limit{
		count("connections", d.Connections, "maximum open connections; further ones are closed",
			func(l *Limits) *int { return &l.Connections }),
		duration("sniff-timeout", d.SniffTimeout, "timeout for a connection's first bytes",
			func(l *Limits) *time.Duration { return &l.SniffTimeout }),
		duration("header-timeout", d.HeaderTimeout, "timeout for the HTTP/2 handshake or HTTP/1.1 request headers",
			func(l *Limits) *time.Duration { return &l.HeaderTimeout }),
		count("header-bytes", d.HeaderBytes, "maximum size of request headers, in bytes",
			func(l *Limits) *int { return &l.HeaderBytes }),
		duration("body-timeout", d.BodyTimeout, "timeout for an HTTP/1.1 request, from headers to response",
			func(l *Limits) *time.Duration { return &l.BodyTimeout }),
		duration("idle-timeout", d.IdleTimeout, "how long a connection may stay open without a call",
			func(l *Limits) *time.Duration { return &l.IdleTimeout }),
		duration("ping-after", d.PingAfter, "idle time before an HTTP/2 keepalive ping is sent",
			func(l *Limits) *time.Duration { return &l.PingAfter }),
		duration("ping-timeout", d.PingTimeout, "how long to wait for a ping response before closing the connection",
			func(l *Limits) *time.Duration { return &l.PingTimeout }),
		duration("ping-every", d.PingEvery, "minimum interval between client pings; faster clients are disconnected",
			func(l *Limits) *time.Duration { return &l.PingEvery }),
		count("streams", d.Streams, "maximum concurrent calls and streams per HTTP/2 connection; further ones wait",
			func(l *Limits) *int { return &l.Streams }),
		count("window", d.Window, "maximum unacknowledged batches per stream; reading pauses at the limit",
			func(l *Limits) *int { return &l.Window }),
		count("stream-in-flight", d.StreamInFlight, "maximum unacknowledged bytes per stream",
			func(l *Limits) *int { return &l.StreamInFlight }),
		count("in-flight", d.InFlight,
			"maximum unacknowledged bytes per node; at the limit, calls are refused and streams pause",
			func(l *Limits) *int64 { return &l.InFlight }),
		duration("send-timeout", d.SendTimeout,
			"how long a client may leave responses unread before its stream is closed",
			func(l *Limits) *time.Duration { return &l.SendTimeout }),
		count("sql-queries", d.SQLQueries, "maximum concurrent SQL queries; further ones wait 3s, then are refused",
			func(l *Limits) *int { return &l.SQLQueries }),
		duration("sql-timeout", d.SQLTimeout, "time limit of an SQL query, including the delivery of its rows",
			func(l *Limits) *time.Duration { return &l.SQLTimeout }),
		count("sql-memory", d.SQLMemory, "maximum bytes of SQLite memory per query, 16 MiB to 4 GiB",
			func(l *Limits) *int64 { return &l.SQLMemory }),
		count("sql-temp-space", d.SQLTempSpace, "maximum bytes of temporary files per SQL query, in TMPDIR",
			func(l *Limits) *int64 { return &l.SQLTempSpace }),
		duration("history-timeout", d.HistoryTimeout,
			"time limit of a backtest or a training export; sql-timeout if only that is set",
			func(l *Limits) *time.Duration { return &l.HistoryTimeout }),
	}
}

func count[N int | int64](name string, otherwise N, doc string, of func(*Limits) *N) Limit {
	return Limit{Name: name, Default: fmt.Sprint(otherwise), Doc: doc, set: func(l *Limits, value string) error {
		n, err := strconv.ParseInt(value, 10, 63)
		if err != nil || n < 1 {
			return fmt.Errorf("%q is not a positive integer", excerpt.Of(value))
		}
		if *of(l) = N(n); int64(*of(l)) != n {
			return fmt.Errorf("%q is too large", excerpt.Of(value))
		}
		return nil
	}}
}

func duration(name string, otherwise time.Duration, doc string, of func(*Limits) *time.Duration) Limit {
	text := strings.TrimSuffix(otherwise.String(), "0s")
	if text == "" || !strings.HasSuffix(text, "m") {
		text = otherwise.String()
	}
	return Limit{Name: name, Default: text, Doc: doc, set: func(l *Limits, value string) error {
		d, err := time.ParseDuration(value)
		if err != nil || d <= 0 {
			return fmt.Errorf("%q is not a positive duration, such as 30s", excerpt.Of(value))
		}
		*of(l) = d
		return nil
	}}
}

// ParseLimits reads limits by their names. What is not named has its default. It fails when there is no such limit, a value
// is none, or limits do not go together.
func ParseLimits(values map[string]string) (Limits, error) {
	var l Limits
	list := LimitList()
	for name, value := range values {
		known := false
		for _, limit := range list {
			if limit.Name != name {
				continue
			}
			known = true
			if err := limit.set(&l, value); err != nil {
				return l, fmt.Errorf("limit %s: %w", name, err)
			}
		}
		if !known {
			return l, fmt.Errorf("unknown limit %q", excerpt.Of(name))
		}
	}
	filled := l
	if err := filled.fill(); err != nil {
		return l, err
	}
	return l, nil
}

func (l *Limits) fillSQL() error {
	defaults.Set(&l.SQLQueries, 8)
	defaults.Set(&l.HistoryTimeout, l.SQLTimeout)
	defaults.Set(&l.HistoryTimeout, sql.DefaultHistoryTimeout)
	defaults.Set(&l.SQLTimeout, sql.DefaultTimeout)
	defaults.Set(&l.SQLMemory, sql.DefaultMemory)
	defaults.Set(&l.SQLTempSpace, sql.DefaultTempBytes)
	if l.SQLMemory < sql.MinMemory || l.SQLMemory > sql.MaxMemory {
		return fmt.Errorf("gateway: SQLMemory is %d bytes, but must be 16 MiB to 4 GiB", l.SQLMemory)
	}
	return nil
}
