package kafka

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/messaging/connector/push"
)

const (
	maxWatchInterval = time.Second
	// noticeFor is how long a gap or a dead letter stays on the problem board.
	noticeFor = 15 * time.Minute

	checkBrokers = "check the Kafka brokers and their advertised.listeners"
)

// stall is why a partition makes no progress. The detail may quote a record, so only the log shows it.
type stall struct{ cause, remedy, detail string }

// progress is the watcher's view of a partition.
type progress struct {
	started bool
	seen    int64 // the next offset to read; ahead of the stored one where compaction has left no records
	since   time.Time
}

// watch starts new partitions, measures lag and reports stalls, until ctx ends or an error occurs.
func (r *reader) watch(ctx context.Context) error {
	alarm := &push.Alarm{Monitor: r.monitor, Condition: "kafka_source_stalled", Subject: r.Name()}
	defer alarm.Clear()
	for {
		l, err := r.discover(ctx)
		if err != nil {
			return err
		}
		asked := time.Now()
		all := r.probe.bounds(ctx, l)
		stalls := make([]*stall, len(all))
		var inspections errgroup.Group
		inspections.SetLimit(parallelWrites)
		for i, b := range all {
			inspections.Go(func() error {
				p := r.partitions[i]
				stalls[i] = r.inspect(ctx, p, b)
				if b.err == nil && p.started {
					p.backlog.probe(max(p.seen, b.start), b.end, asked)
				} else if b.err != nil {
					p.backlog.probeFailed()
				}
				return nil
			})
		}
		if err := cmp.Or(inspections.Wait(), ctx.Err()); err != nil {
			return err
		}
		r.reportStalls(alarm, stalls)
		if r.expireNotices(noticeFor); !retry.Sleep(ctx, min(maxWatchInterval, r.stallAfter/4)) {
			return ctx.Err()
		}
	}
}

// discover loads the positions of new partitions.
func (r *reader) discover(ctx context.Context) (*layout, error) {
	if current, err := r.topics.Topic(ctx, r.To); err != nil || current.GetId() != r.target.GetId() {
		return nil, cmp.Or(err, errRecreated)
	}
	l, err := r.probe.refresh(ctx)
	if err != nil {
		return nil, err
	}
	first := len(r.partitions) == 0
	if first {
		r.mu.Lock()
		r.topicID = l.topicID
		r.mu.Unlock()
	}
	if err := checkTopicID(r.topicID, l.topicID); err != nil {
		return nil, err
	}
	for id := len(r.partitions); id < len(l.leaders); id++ {
		p, err := r.load(ctx, int32(id))
		if err != nil {
			return nil, err
		}
		p.since, p.backlog.moved = time.Now(), time.Now()
		r.mu.Lock()
		r.partitions = append(r.partitions, p)
		r.mu.Unlock()
	}
	if first && len(r.partitions) > 0 {
		return l, r.applyStart(ctx)
	}
	return l, nil
}

// inspect returns nil unless the partition has been stalled for long enough to report.
func (r *reader) inspect(ctx context.Context, p *partition, b bounds) *stall {
	err := b.err
	if err == nil && !p.started {
		if err = r.start(ctx, p, b); err == nil {
			p.seen, p.since = p.next.Load(), time.Now()
		}
	}
	if next := p.next.Load(); next > p.seen {
		p.seen, p.since = next, time.Now()
	}
	lag := b.end - max(p.seen, b.start)
	if b.known {
		r.setLag(p, lag)
	} else {
		r.monitor.Lag.DeleteLabelValues(r.From, r.To, strconv.Itoa(int(p.id)))
	}
	if err == nil && lag <= 0 {
		p.since = time.Now()
	}
	switch {
	case time.Since(p.since) < r.stallAfter:
		return nil
	case err != nil:
		return &stall{cause: err.Error(), remedy: checkBrokers}
	}
	return r.diagnose(ctx, p, max(p.seen, b.start))
}

var notStored = &stall{cause: "its records are readable but have not been stored",
	remedy: "check the other problems in granary status and the node's log"}

// diagnose explains why a reachable partition with lag makes no progress.
func (r *reader) diagnose(ctx context.Context, p *partition, offset int64) *stall {
	if blocked := p.blocked.Load(); blocked != nil {
		return blocked
	}
	if _, _, idle := p.backlog.readable(time.Now()); idle < r.stallAfter { // it waits for earlier partitions
		return nil
	}
	switch fetched, next, err := r.probe.fetch(ctx, p.id, offset); {
	case err != nil:
		return &stall{cause: err.Error(), remedy: checkBrokers}
	case len(fetched.Records) > 0:
		return notStored
	case fetched.LastStableOffset >= 0 && fetched.LastStableOffset <= offset:
		return &stall{cause: fmt.Sprintf("a transaction is open at offset %d", fetched.LastStableOffset),
			remedy: "find it with kafka-transactions.sh find-hanging, or raise kafka.stall_after for long transactions"}
	case next > offset:
		p.seen = next
	default:
		p.seen = max(offset, fetched.LastStableOffset)
	}
	return nil
}

func (r *reader) reportStalls(alarm *push.Alarm, stalls []*stall) {
	shown, count := -1, 0
	for i, s := range stalls {
		if s == nil {
			continue
		}
		// A partition that waits to decode a record also holds up the others.
		if count++; shown < 0 || stalls[shown] == notStored && s != notStored {
			shown = i
		}
	}
	if count == 0 {
		alarm.Clear()
		return
	}
	s := stalls[shown]
	alarm.Raise(fmt.Sprintf("Kafka source %s is stalled on %d of %d partitions; partition %d: %s",
		r.Name(), count, len(stalls), shown, s.cause), s.remedy, "detail", s.detail)
}

// notice is a past event on the problem board.
type notice struct {
	push.Alarm
	at time.Time
}

func (r *reader) notify(condition, message, remedy string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.notices[condition] == nil {
		r.notices[condition] = &notice{Alarm: push.Alarm{Monitor: r.monitor, Condition: condition, Subject: r.Name()}}
	}
	r.notices[condition].at = time.Now()
	r.notices[condition].Raise(message, remedy)
}

func (r *reader) expireNotices(age time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, n := range r.notices {
		if time.Since(n.at) >= age {
			n.Clear()
		}
	}
}
