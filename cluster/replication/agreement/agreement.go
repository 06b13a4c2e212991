// Package agreement finds replicas of a shard that have something else than most others behind the same entry.
//
// Here lives [Machine], what a replica has to do with that: when its leader asks, which questions wait for their entry, and what
// follows from the answers. Here never lives what reads a store, carries a message or knows the time: all of it comes in.
//
// Invariant: a replica is called wrong only where a majority of the voters said the same and it did not, or where it says so
// itself.
//
// The leader asks now and then: what the entries are chained to, what some of the log's bytes on disk are, and what some of the
// derived keys are. Each replica looks when it has applied exactly that entry. Nothing of it is journaled, and what is lost is
// asked again.
package agreement

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/persistence"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

const (
	// Every is the usual beat of questions to the replicas of a shard that takes entries.
	Every = 5 * time.Second
	// Idle is that of one that takes none.
	Idle = time.Minute
	// patience is how long answers are waited for.
	patience = 3 * time.Second
	// maxQuestions wait at a replica for it to come to their entries.
	maxQuestions = 4
)

// Machine is a replica's part in comparing those of its shard. Its zero value is that of a replica that has just been opened.
type Machine struct {
	questions []*peerv1.AgreementQuestion // of entries that are not applied yet

	// of a leader
	asked    *asked
	at       int64  // when it asked last, or began to lead
	index    uint64 // that it asked for last
	logFrom  uint64
	keysFrom []byte
}

// asked is a question whose answers are waited for.
type asked struct {
	*peerv1.AgreementQuestion
	voters, replicas []uint64
	answers          map[uint64]*peerv1.AgreementAnswer
	until            int64
}

// Leader is what the machine of a replica that leads must know to ask.
type Leader struct {
	// Every is the beat of its questions in microseconds. Of Shards each, numbered from 1 on, begins at another time.
	Every         int64
	Shard, Shards int
	// Stretch multiplies Every for a shard that takes entries, at most to the interval of an idle one. 0 means 1.
	Stretch int
	// Own is its replica, Conf the configuration, Proposed the last index with anything in it.
	Own      uint64
	Conf     *raftpb.ConfState
	Proposed uint64
}

// Rest tells that the replica does not lead.
func (m *Machine) Rest() { m.asked, m.at = nil, 0 }

// Ask tells whether it is time to ask, and whom: the leader itself too. Answers to a question before must not be waited for any
// more, see [Machine.Due].
func (m *Machine) Ask(now int64, l Leader) (q *peerv1.AgreementQuestion, replicas []uint64) {
	if m.asked != nil {
		return nil, nil
	}
	const idleStretch = int64(Idle / Every)
	every := l.Every * min(max(int64(l.Stretch), 1), idleStretch)
	if m.at == 0 { // shards ask one after the other
		m.at, m.logFrom = now-every+every*int64(l.Shard-1)/int64(l.Shards), max(m.logFrom, 1)
	}
	if l.Proposed == m.index {
		every = l.Every * idleStretch
	}
	if since := now - m.at; since >= 0 && since < every { // a clock that was set back delays nothing
		return nil, nil
	}
	m.at = now
	replicas = slices.Concat(l.Conf.GetVoters(), l.Conf.GetLearners())
	if len(replicas) < 2 || len(l.Conf.GetVotersOutgoing()) > 0 || l.Proposed == 0 {
		return nil, nil
	}
	if m.logFrom > l.Proposed {
		m.logFrom = 1
	}
	m.index = l.Proposed
	q = &peerv1.AgreementQuestion{From: l.Own, Index: l.Proposed, LogFrom: m.logFrom, KeysFrom: m.keysFrom}
	m.asked = &asked{AgreementQuestion: q, voters: slices.Clone(l.Conf.GetVoters()), replicas: replicas, answers: map[uint64]*peerv1.AgreementAnswer{},
		until: now + patience.Microseconds()}
	return q, replicas
}

// Reaction to a question.
type Reaction int

// A replica that has applied exactly the entry asked about looks, one that is behind waits, one that is beyond says so.
const (
	Look Reaction = iota
	Wait
	Late
)

// Question takes what a leader asks of a replica that has applied its log up to an index.
func (m *Machine) Question(q *peerv1.AgreementQuestion, applied uint64) Reaction {
	switch {
	case q.GetIndex() < applied:
		return Late
	case q.GetIndex() == applied:
		return Look
	}
	if len(m.questions) == maxQuestions {
		m.questions = slices.Delete(m.questions, 0, 1)
	}
	m.questions = append(m.questions, q)
	return Wait
}

// Waiting returns the questions that wait, for entries were applied: each is to be taken again.
func (m *Machine) Waiting() []*peerv1.AgreementQuestion {
	waiting := m.questions
	m.questions = nil
	return waiting
}

// Parts cuts committed entries behind those that were asked about.
func (m *Machine) Parts(in *actors.Committed) []*actors.Committed {
	var parts []*actors.Committed
	from := 0
	for i, e := range in.Entries {
		if i+1 == len(in.Entries) || slices.ContainsFunc(m.questions, func(q *peerv1.AgreementQuestion) bool { return q.GetIndex() == e.GetIndex() }) {
			parts = append(parts, &actors.Committed{Entries: in.Entries[from : i+1], Confs: in.Confs})
			from = i + 1
		}
	}
	return parts
}

// Verdict is what follows from the answers to a question.
type Verdict struct {
	// Index asked about.
	Index uint64
	// Known tells that most voters have the same. Otherwise nobody knows who is right, and nothing may be done.
	Known bool
	// Wrong are those that have something else.
	Wrong []Wrong
}

// Wrong is a replica that has something else, and what.
type Wrong struct {
	*peerv1.AgreementAnswer
	What string
}

// Answer takes what a replica says. There is a verdict when it was the last one.
func (m *Machine) Answer(a *peerv1.AgreementAnswer) *Verdict {
	if m.asked == nil || a.GetIndex() != m.asked.GetIndex() || !slices.Contains(m.asked.replicas, a.GetReplica()) {
		return nil
	}
	m.asked.answers[a.GetReplica()] = a
	if len(m.asked.answers) < len(m.asked.replicas) {
		return nil
	}
	return m.judge()
}

// Due is the verdict on what was answered when it is time to wait no longer.
func (m *Machine) Due(now int64) *Verdict {
	if m.asked == nil || now < m.asked.until && now >= m.asked.until-patience.Microseconds() {
		return nil
	}
	return m.judge()
}

// judge compares the answers. What most voters have is right, and whoever has something else is wrong; without a majority
// nobody is.
func (m *Machine) judge() *Verdict {
	ask := m.asked
	m.asked = nil
	right, wrong := verdict(ask)
	if right != nil {
		m.logFrom, m.keysFrom = max(right.GetLogNext(), 1), right.GetKeysNext()
	}
	v := &Verdict{Index: ask.GetIndex(), Known: right != nil}
	for _, w := range wrong {
		what := "no majority agrees, so the correct replica is unknown"
		if right != nil {
			what = difference(ask, right, w)
		}
		v.Wrong = append(v.Wrong, Wrong{w, what})
	}
	return v
}

// said is what of an answer must be the same.
type said struct{ digest, log, keys uint64 }

func whatSaid(a *peerv1.AgreementAnswer) said {
	return said{a.GetDigest(), a.GetLogDigest(), a.GetKeysDigest()}
}

// verdict finds an answer that most voters gave, and those that are others; nil if there is none, and then all that are not alike.
func verdict(ask *asked) (right *peerv1.AgreementAnswer, wrong []*peerv1.AgreementAnswer) {
	count := map[said]int{}
	for _, id := range ask.replicas {
		a := ask.answers[id]
		if a == nil || a.GetLate() {
			continue
		}
		wrong = append(wrong, a)
		if a.GetDamage() == "" && slices.Contains(ask.voters, id) {
			count[whatSaid(a)]++
			if count[whatSaid(a)]*2 > len(ask.voters) {
				right = a
			}
		}
	}
	if right == nil && len(count) <= 1 {
		return nil, slices.DeleteFunc(wrong, func(a *peerv1.AgreementAnswer) bool { return a.GetDamage() == "" })
	}
	return right, slices.DeleteFunc(wrong, func(a *peerv1.AgreementAnswer) bool {
		return right != nil && a.GetDamage() == "" && whatSaid(a) == whatSaid(right)
	})
}

// difference says what a replica has wrong.
func difference(ask *asked, right, wrong *peerv1.AgreementAnswer) string {
	if wrong.GetDamage() != "" {
		return wrong.GetDamage()
	}
	var all []string
	if wrong.GetDigest() != right.GetDigest() {
		all = append(all, fmt.Sprintf("the log up to index %d", ask.GetIndex()))
	}
	if wrong.GetLogDigest() != right.GetLogDigest() {
		all = append(all, fmt.Sprintf("the stored log starting at index %d", ask.GetLogFrom()))
	}
	if wrong.GetKeysDigest() != right.GetKeysDigest() {
		all = append(all, "the derived state from "+persistence.KeyPlace(ask.GetKeysFrom())+" onward")
	}
	return strings.Join(all, "; ")
}
