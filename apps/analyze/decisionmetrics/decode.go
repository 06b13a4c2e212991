package decisionmetrics

import (
	"bytes"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/granary-dev/granary/grains/app/decided"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/wire"
	"github.com/granary-dev/granary/internal/entry"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
)

// decision points into its record. Decoding whole messages would cost the shard some 20 allocations for each.
type decision struct {
	app, event, outcome, rule []byte
	version                   uint64
	degraded                  bool
	// unavailable is the last of the causes for which an app's decision is degraded.
	unavailable []byte
}

var (
	blockList, allowList = []byte(spec.BlockList), []byte(spec.AllowList)
	fraudOutcomeNames    = map[accountv1.Outcome][]byte{
		accountv1.Outcome_OUTCOME_APPROVE: []byte("approve"),
		accountv1.Outcome_OUTCOME_REVIEW:  []byte("review"),
		accountv1.Outcome_OUTCOME_DECLINE: []byte("decline"),
	}
)

// fields has the last value of a message's fields, by number: the bytes, or the varint.
type fields [14]struct {
	bytes  []byte
	varint uint64
}

func fieldsOf(data []byte) (f fields) {
	for {
		number, wireType, tag := protowire.ConsumeTag(data)
		if tag < 0 {
			return f
		}
		size := protowire.ConsumeFieldValue(number, wireType, data[tag:])
		switch {
		case size < 0:
			return f
		case int(number) >= len(f):
		case wireType == protowire.BytesType:
			f[number].bytes, _ = protowire.ConsumeBytes(data[tag:])
		case wireType == protowire.VarintType:
			f[number].varint, _ = protowire.ConsumeVarint(data[tag:])
		}
		data = data[tag+size:]
	}
}

// appDecision reads a granary.app.v1.Decided, or the Event and the Routing that it is derived from.
func appDecision(r *entry.Record, e *entry.Effect) decision {
	message := fieldsOf(e.Payload)
	app, event, encoded := message[1].bytes, message[2].bytes, message[5].bytes
	if decided.Derived(r, e) {
		app, _, _ = bytes.Cut(r.Key, []byte("/"))
		event, encoded = wire.Event(r.Payload).Type(), wire.Decision(r.Value())
	}
	d := fieldsOf(encoded)
	return decision{app: app, event: event, outcome: d[2].bytes, rule: d[3].bytes, version: d[4].varint,
		degraded: d[10].bytes != nil, unavailable: d[10].bytes}
}

// fraudDecision reads a granary.account.v1.Decided.
func fraudDecision(data []byte) decision {
	d := fieldsOf(fieldsOf(data)[7].bytes)
	out := decision{outcome: fraudOutcomeNames[accountv1.Outcome(d[6].varint)], rule: d[10].bytes,
		version: d[11].varint, degraded: d[12].varint != 0}
	if reasons := d[5].bytes; bytes.IndexByte(reasons, byte(accountv1.Reason_REASON_BLOCK_LIST)) >= 0 {
		out.rule = blockList
	} else if bytes.IndexByte(reasons, byte(accountv1.Reason_REASON_ALLOW_LIST)) >= 0 {
		out.rule = allowList
	}
	return out
}
