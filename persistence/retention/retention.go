// Package retention stores retention policies and decides what a segment rewrite drops.
//
// Invariant: a record is dropped only if its grain was deleted, or if a policy expired it and no state depends on it.
package retention

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// DefaultTombstoneAge is how long a stream keeps a tombstone unless its policy says otherwise.
const DefaultTombstoneAge = 24 * time.Hour

// BookkeepingAge is how long the records of the helper kinds of apps and messaging are kept. Only a point-in-time
// restore reads them, from the next backup, so the age must exceed the time between nightly backups.
const BookkeepingAge = 48 * time.Hour

const maxDuration = 100 * 366 * 24 * time.Hour

var streamName = regexp.MustCompile(`^[a-z][a-z0-9._-]{0,127}$`)

// Policy limits the history of a kind, the messages of a stream, or the data of an app.
type Policy = granaryv1.RetentionPolicy

// Policies holds at most one policy for each kind, stream and app.
type Policies []*Policy

// Validate checks the form of a policy, but not whether its kind, stream or app exists.
func Validate(p *Policy) error {
	stream := p.GetStream() != ""
	switch {
	case p.GetApp() != "" && (stream || p.GetKind() != ""):
		return errors.New("a policy for an app cannot also name a kind or stream")
	case p.GetApp() != "" && (p.GetLatestPerKey() || p.GetIdleTtl() != nil):
		return errors.New("an app takes only a maximum age and an expiry time; set an entity's ttl in the app file")
	case p.GetApp() == "" && stream == (p.GetKind() != ""):
		return errors.New("exactly one of app, kind and stream is required")
	case stream && !streamName.MatchString(p.GetStream()):
		return fmt.Errorf("a stream's name must match %v", streamName)
	case stream && p.GetIdleTtl() != nil:
		return errors.New("an idle time to live applies only to a kind")
	case p.GetTombstoneAge() != nil && !(stream && p.GetLatestPerKey()):
		return errors.New("a tombstone age applies only to a stream that keeps the latest message per key")
	case p.GetExpireBefore() != nil && !p.GetExpireBefore().IsValid():
		return errors.New("the expiry time is not a valid timestamp")
	}
	return cmp.Or(checkDuration("maximum age", p.GetMaxAge()), checkDuration("tombstone age", p.GetTombstoneAge()),
		checkDuration("idle time to live", p.GetIdleTtl()))
}

func checkDuration(name string, d *durationpb.Duration) error {
	if d != nil && (!d.IsValid() || d.AsDuration() < time.Second || d.AsDuration() > maxDuration) {
		return fmt.Errorf("the %s must be between 1 second and 100 years", name)
	}
	return nil
}

// Forever reports whether a policy keeps everything.
func Forever(p *Policy) bool { return !expires(p) && p.GetIdleTtl() == nil }

func expires(p *Policy) bool {
	return p.GetMaxAge() != nil || p.GetExpireBefore() != nil || p.GetLatestPerKey()
}

// TombstoneAge returns how long a policy keeps tombstones.
func TombstoneAge(p *Policy) time.Duration {
	return cmp.Or(p.GetTombstoneAge().AsDuration(), DefaultTombstoneAge)
}

// LimitsAge reports whether the passing of time makes a policy remove data.
func LimitsAge(p *Policy) bool {
	return p.GetMaxAge() != nil || p.GetIdleTtl() != nil || p.GetStream() != "" && p.GetLatestPerKey()
}

// ExpiredBefore returns the journal time before which a policy, which may be nil, expires data, or 0.
func ExpiredBefore(p *Policy, now int64) int64 { return cutoff(p, now) }

// cutoff returns the journal time before which data has expired by age, or 0.
func cutoff(p *Policy, now int64) (t int64) {
	if age := p.GetMaxAge(); age != nil {
		t = now - age.AsDuration().Microseconds()
	}
	return max(t, p.GetExpireBefore().AsTime().UnixMicro(), 0)
}
