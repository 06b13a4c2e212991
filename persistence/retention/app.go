package retention

import (
	"bytes"
	"slices"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/persistence/segment"
)

// sweptMark, followed by an app's prefix, is the index up to which rewrites have applied the app's policy. A segment's
// index does not show whose messages it holds, so without it every pass would have to read all old segments.
const sweptMark = "swept/"

// AppPrefix returns what the keys of the grains start with that a policy for an app applies to.
func AppPrefix(p *Policy) string { return p.GetApp() + "/" }

func keyPrefix(key []byte) []byte { return key[:bytes.IndexByte(key, '/')+1] }

// followsApp reports whether an app's policy limits the history of a kind. An outlet's repeats the app's messages.
func followsApp(kind string) bool { return app.HoldsUserData(kind) || kind == app.OutletKind }

// historyPolicy returns the policy of the app that owns a grain's history, or nil.
func (p *plan) historyPolicy(kind string, key []byte) *Policy {
	if !followsApp(kind) {
		return nil
	}
	return p.apps[string(keyPrefix(key))]
}

// messagePolicy returns the policy of the app that owns what a grain published to a stream, or nil.
func (p *plan) messagePolicy(stream string, key []byte) *Policy {
	if !app.IsStream(stream) {
		return nil
	}
	return p.apps[string(keyPrefix(key))]
}

func holdsApps(kinds, streams []string) bool {
	return slices.ContainsFunc(kinds, followsApp) || slices.ContainsFunc(streams, app.IsStream)
}

// agedForAnApp reports whether the first entries of a segment are too old for the policy of some app.
func (p *plan) agedForAnApp(s segment.Info) bool {
	for _, policy := range p.apps {
		if p.agedAt(policy, s, s.First) {
			return true
		}
	}
	return false
}

// needsSweep reports whether a block with data of apps has become too old for one of them since the last rewrite.
func (p *plan) needsSweep(r *segment.Reader) bool {
	if p.afterLoss(r.Info().First) {
		return false
	}
	for prefix, policy := range p.apps {
		swept := p.Manifest.Marks[sweptMark+prefix]
		due := func(b segment.Block) bool {
			return b.Last > swept && p.agedAt(policy, r.Info(), b.Last) && holdsApps(b.Kinds, b.Streams)
		}
		if slices.ContainsFunc(r.Blocks(), due) {
			return true
		}
	}
	return false
}

// markSwept does not pass a lost segment, which needs its own rewrite if it returns.
func (w *Rewrite) markSwept() {
	p, s := w.plan, w.Segment
	if p.afterLoss(s.First) {
		return
	}
	for prefix, policy := range p.apps {
		if p.aged(policy, s) {
			w.mark(sweptMark+prefix, s.Last)
		} else if p.agedAt(policy, s, s.First) {
			w.mark(sweptMark+prefix, min(p.agedThrough[policy], s.Last))
		}
	}
}
