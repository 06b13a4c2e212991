package fraudclient

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/grains/account/fraud"
	"github.com/granary-dev/granary/internal/paging"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	merchantv1 "github.com/granary-dev/granary/proto/granary/merchant/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// modelSince is the first version of the account kind whose decisions have features.
const modelSince = 3

// Payment is an Authorize or Charged event.
type Payment interface {
	proto.Message
	GetTransactionId() string
	GetMerchant() string
	GetAmountCents() int64
	GetCurrency() string
}

// PastDecision is what became of one event of a transaction.
type PastDecision struct {
	// Record is the account's record of the Payment.
	Record  *granaryv1.HistoryRecord
	Payment Payment
	// Decision is nil if there is none, and Undecided says why.
	Decision  *accountv1.Decision
	Undecided string
	// Features is empty for a decision of an earlier logic version.
	Features []*accountv1.Contribution
	// NoEffects says why the features have no log-odds, if so.
	NoEffects string
}

// Journal reads past decisions.
type Journal struct {
	Conn grpc.ClientConnInterface
	// Timeout applies to each request.
	Timeout time.Duration
	// Progress is called for each page of records.
	Progress func(grain string, seq uint64)
}

// Explain returns the decisions on a transaction of an account ("account/KEY"), oldest first.
func (j Journal) Explain(ctx context.Context, account, transaction string) (found []PastDecision, _ error) {
	for r, err := range j.records(ctx, account, 0) {
		if err != nil {
			return nil, err
		}
		for _, p := range []Payment{&accountv1.Authorize{}, &accountv1.Charged{}} {
			if !decode(r, p) || p.GetTransactionId() != transaction {
				continue
			}
			d := PastDecision{Record: r, Payment: p}
			if err := j.trace(ctx, &d, account, r); err != nil {
				return nil, err
			}
			found = append(found, d)
		}
	}
	return found, nil
}

type typedPayload interface {
	GetType() string
	GetPayloadProtobuf() []byte
}

// decode reports whether the payload is a message of m's type.
func decode(p typedPayload, m proto.Message) bool {
	return p.GetType() == string(proto.MessageName(m)) && proto.Unmarshal(p.GetPayloadProtobuf(), m) == nil
}

// trace follows a transaction from record to record until one of them decides.
func (j Journal) trace(ctx context.Context, d *PastDecision, grain string, r *granaryv1.HistoryRecord) error {
	var (
		score      fraudv1.Score
		assessment fraudv1.Assessment
		authorize  accountv1.Authorize
		seen       merchantv1.Seen
	)
	_, key, _ := strings.Cut(grain, "/")
	switch assessed := decode(r.GetValue(), &assessment); {
	case r == nil:
		d.Undecided = "not yet delivered to " + grain
		return nil
	case r.GetOutcome() != granaryv1.RecordOutcome_RECORD_OUTCOME_FOLDED:
		d.Undecided = fmt.Sprintf("not applied by %s: %s", grain, r.GetReason())
		return nil
	case assessed && decode(r, &authorize):
		return j.assessed(ctx, d, fraud.Authorization(key, &authorize, &assessment), &assessment)
	case assessed && decode(r, &seen):
		return j.assessed(ctx, d, fraud.Charge(key, &seen, &assessment), &assessment)
	case decode(r, &score):
		e, err := j.rescore(ctx, grain, r.GetSeq(), &score)
		d.Decision, d.Features = e.GetDecision(), e.GetFeatures()
		return err
	case decode(r, &accountv1.Charged{}) && r.GetLogicVersion() < modelSince:
		return j.accountScore(ctx, d, grain, r.GetSeq())
	}
	if d.Decision = journaledReply(r); d.Decision != nil {
		return nil
	}
	send := nextHop(r)
	if send == nil {
		d.Undecided = "a repeated transaction is not scored again"
		return nil
	}
	next, err := j.delivery(ctx, r, send)
	if err != nil {
		return err
	}
	return j.trace(ctx, d, send.GetGrain(), next)
}

func journaledReply(r *granaryv1.HistoryRecord) *accountv1.Decision {
	var d accountv1.Decision
	for _, effect := range r.GetEffects() {
		if decode(effect.GetAnswer(), &d) {
			return &d
		}
	}
	return nil
}

func nextHop(r *granaryv1.HistoryRecord) *granaryv1.SendEffect {
	for _, effect := range r.GetEffects() {
		if send := effect.GetSend(); strings.HasPrefix(send.GetGrain(), "merchant/") || decode(send, &fraudv1.Score{}) {
			return send
		}
	}
	return nil
}

// assessed reports a journaled decision. The effects on an approved charge are not journaled, so the scorer computes
// them. The decision stands without them.
func (j Journal) assessed(ctx context.Context, d *PastDecision, tx *fraudv1.Score, a *fraudv1.Assessment) error {
	if len(a.LogOdds) == 0 {
		switch again, err := j.rescore(ctx, fraud.ScorerGrain, a.ScorerSeq, tx); {
		case err != nil:
			d.NoEffects = "cannot read the model of that time: " + status.Convert(err).Message()
		case again.GetDecision().GetProbability() != a.Probability:
			d.NoEffects = fraud.ScorerGrain + " no longer has the model of that time"
		default:
			for _, f := range again.Features {
				a.LogOdds = append(a.LogOdds, float32(f.LogOdds))
			}
		}
	}
	e := fraud.Explanation(tx, a)
	d.Decision, d.Features = e.Decision, e.Features
	return ctx.Err()
}

// rescore repeats a decision with the model and policy that a scorer had at a seq.
func (j Journal) rescore(ctx context.Context, scorer string, seq uint64,
	score *fraudv1.Score) (*fraudv1.Explanation, error) {
	ctx, cancel := context.WithTimeout(ctx, j.Timeout)
	defer cancel()
	e := &fraudv1.Explanation{}
	_, err := client.Query(ctx, j.Conn, scorer, &fraudv1.Explain{Score: score}, e, func(q *granaryv1.QueryRequest) {
		q.At = &granaryv1.QueryRequest_AtSeq{AtSeq: seq}
	})
	return e, err
}

// accountScore reads the score of an old charge, which had no reply, from the account's state.
func (j Journal) accountScore(ctx context.Context, d *PastDecision, account string, seq uint64) error {
	got, err := j.get(ctx, &granaryv1.GetRequest{Grain: account, At: &granaryv1.GetRequest_AtSeq{AtSeq: seq}})
	if err != nil {
		return err
	}
	var state accountv1.Account
	err = got.GetState().UnmarshalTo(&state)
	alerted := slices.ContainsFunc(d.Record.GetEffects(), func(e *granaryv1.HistoryEffect) bool {
		return e.GetPublish() != nil
	})
	d.Decision = &accountv1.Decision{Approved: !alerted, Score: state.GetScore(), Reasons: state.GetReasons()}
	return err
}

// delivery returns the record that a send became, or nil. The second search allows for clock skew between nodes.
func (j Journal) delivery(ctx context.Context, cause *granaryv1.HistoryRecord,
	send *granaryv1.SendEffect) (*granaryv1.HistoryRecord, error) {
	for _, skew := range []time.Duration{time.Second, 10 * time.Minute} {
		at := &granaryv1.GetRequest_AtTime{AtTime: timestamppb.New(cause.GetTime().AsTime().Add(-skew))}
		before, err := j.get(ctx, &granaryv1.GetRequest{Grain: send.GetGrain(), At: at})
		if err != nil {
			return nil, err
		}
		for r, err := range j.records(ctx, send.GetGrain(), before.GetSeq()+1) {
			if err != nil || r.GetCause() == cause.GetPosition() && r.GetType() == send.GetType() {
				return r, err
			}
		}
	}
	return nil, nil
}

func (j Journal) get(ctx context.Context, request *granaryv1.GetRequest) (*granaryv1.GetResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, j.Timeout)
	defer cancel()
	request.Format = granaryv1.StateFormat_STATE_FORMAT_PROTOBUF
	return granaryv1.NewGrainServiceClient(j.Conn).Get(ctx, request)
}

func (j Journal) records(ctx context.Context, grain string, from uint64) iter.Seq2[*granaryv1.HistoryRecord, error] {
	var last uint64
	return paging.All(func(token string) ([]*granaryv1.HistoryRecord, string, error) {
		if token != "" {
			j.Progress(grain, max(from, last))
		}
		ctx, cancel := context.WithTimeout(ctx, j.Timeout)
		defer cancel()
		page, err := granaryv1.NewGrainServiceClient(j.Conn).History(ctx, &granaryv1.HistoryRequest{Grain: grain,
			FromSeq: from, PageSize: 1000, PageToken: token, Format: granaryv1.StateFormat_STATE_FORMAT_PROTOBUF})
		records := page.GetRecords()
		if len(records) > 0 {
			last = records[len(records)-1].GetSeq()
		}
		return records, page.GetNextPageToken(), err
	})
}
