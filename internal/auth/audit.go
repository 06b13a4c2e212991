package auth

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"golang.org/x/time/rate"

	"github.com/granary-dev/granary/internal/excerpt"
)

const maxAuditField = 1024

// Call is the subject of an audit record.
type Call struct {
	Principal      *Principal // nil if unknown
	Method, Remote string
}

// Audit records admin actions and denials. Each class of record has its own quota, so that a flood of one class
// cannot hide another.
type Audit struct {
	handler slog.Handler
	now     func() time.Time

	onGrains, onCluster quota
	byReason            sync.Map // *quota of denials; reasons are constants

	denials          *prometheus.CounterVec
	actions, dropped prometheus.Counter
}

type quota struct {
	*rate.Limiter
	dropped atomic.Int64
}

// NewAudit writes to the logger whatever its level. metrics may be nil.
func NewAudit(log *slog.Logger, metrics prometheus.Registerer, now func() time.Time) *Audit {
	m := promauto.With(metrics)
	return &Audit{
		handler: log.Handler(), now: now,
		onGrains: quota{Limiter: rate.NewLimiter(100, 1000)}, onCluster: quota{Limiter: rate.NewLimiter(100, 1000)},
		denials: m.NewCounterVec(prometheus.CounterOpts{Name: "granary_auth_denials_total",
			Help: "Calls refused and streams ended by access control, by error reason."}, []string{"reason"}),
		actions: m.NewCounter(prometheus.CounterOpts{Name: "granary_auth_admin_actions_total",
			Help: "Permitted calls and events that needed an admin role."}),
		dropped: m.NewCounter(prometheus.CounterOpts{Name: "granary_auth_audit_dropped_total",
			Help: "Audit records omitted because their class exceeded its rate."}),
	}
}

// Expect exports the counter of a reason before its first denial.
func (a *Audit) Expect(reason string) { a.denials.WithLabelValues(reason) }

// Denial records a refused call.
func (a *Audit) Denial(c Call, reason, message string) {
	a.denials.WithLabelValues(reason).Inc()
	q, _ := a.byReason.LoadOrStore(reason, &quota{Limiter: rate.NewLimiter(10, 100)})
	a.write(q.(*quota), c, "denied", reason, message)
}

// Action records an admin action, on grains or else on the cluster and its credentials.
func (a *Audit) Action(c Call, onGrains bool, outcome, detail string) {
	a.actions.Inc()
	q := &a.onCluster
	if onGrains {
		q = &a.onGrains
	}
	a.write(q, c, "admin", outcome, detail)
}

func (a *Audit) write(q *quota, c Call, event, outcome, detail string) {
	now := a.now()
	if !q.AllowN(now, 1) {
		q.dropped.Add(1)
		a.dropped.Inc()
		return
	}
	clean := func(text string) string { return excerpt.Message(excerpt.Redact(text), maxAuditField) }
	r := slog.NewRecord(now, slog.LevelInfo, "audit", 0)
	r.Add("event", event, "method", clean(c.Method), "remote", c.Remote)
	if p := c.Principal; p != nil {
		r.Add("principal", clean(p.String()), "credential", p.ID)
	}
	r.Add("outcome", outcome, "detail", clean(detail))
	if n := q.dropped.Swap(0); n > 0 {
		r.Add("dropped", n)
	}
	_ = a.handler.Handle(context.Background(), r) // a failing log has nowhere to be reported
}
