package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/code"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Hints say what to type next for a code, where the command itself has nothing better. What an INVALID_ARGUMENT wants
// instead stands in its message.
var Hints = map[codes.Code]string{
	codes.NotFound:           "list the available kinds with: granary kind ls",
	codes.AlreadyExists:      "use a new event id, or resend the original event unchanged",
	codes.FailedPrecondition: "inspect the grain's events with: granary grain history KIND/KEY",
	codes.OutOfRange:         "granary grain history KIND/KEY --newest --limit 1 shows the last record",
	codes.ResourceExhausted:  "the node is overloaded; retry shortly or reduce the rate",
	codes.Unavailable:        "the node or shard is temporarily unavailable; retry shortly",
	codes.DeadlineExceeded:   "retry, or increase --timeout",
	codes.Unimplemented:      "check that the target is a Granary node and that its version matches granary version",
	codes.Internal:           "check the node's log for the cause",
	codes.Unknown:            "check the node's log for the cause",
	codes.DataLoss:           "stop the node and run: granary verify --data-dir DIR",
	codes.Unauthenticated:    "pass valid credentials: --certs-dir DIR, or --ca-file FILE with GRANARY_TOKEN",
	codes.PermissionDenied:   "use a token or client certificate that has the required role",
	codes.Aborted:            "try again",
}

// Reasons of the API: the turn of the event failed; no kind takes an event of that type.
const (
	DeadLettered     = "DEAD_LETTERED"
	UnknownEventType = "UNKNOWN_EVENT_TYPE"
)

// nodeStarting is the reason of a node that does not serve yet. Scripts that wait for a node expect ExitUnreachable.
const nodeStarting = "NODE_STARTING"

// ReasonHints go before hints: what to type next for a reason of the API.
var ReasonHints = map[string]string{
	"HISTORY_EXPIRED":     "granary retention ls",
	"ARCHIVE_UNAVAILABLE": "granary storage status",
	"BACKFILL_RUNNING":    "granary app show APP has the progress of the backfill",
	"MISTYPED_MEMBER":     "granary app actor APP ACTOR/KEY --calls shows which call has stored the value",
	"UNKNOWN_SOURCE":      "granary app show APP lists the sources",
	"ENDPOINT_REFUSED":    "correct the url, or restart the nodes with a --connectors file that allows it",
	"AUTH_DISABLED":       "start the nodes with --certs-dir; see granary cert init --help",

	"CONFIRMATION_REQUIRED": "if the harms are intended, repeat the command with --yes",

	DeadLettered: "find the cause with granary deadletter ls, fix the handler, " +
		"then run granary deadletter retry",
	nodeStarting:   "retry when the node is ready; its log and /readyz show what it is waiting for",
	"QUERY_FAILED": "fix the kind's query handler and deploy the new binary",
	"LOGIC_MISSING": "deploy a binary with the kind version that wrote these records; " +
		"a changed handler needs a new version",
	"TLS_REQUIRED":          "add --certs-dir DIR, or --ca-file FILE with GRANARY_TOKEN",
	"TLS_HANDSHAKE_FAILED":  "check that --certs-dir or --ca-file (or its variable) and --target match this cluster",
	"UNKNOWN_NODE":          "list the nodes with: granary node ls",
	"AMBIGUOUS_NODE":        "list the nodes with: granary node ls",
	"NODE_NEEDED":           "add a node first, or use --force to accept lower fault tolerance",
	"LAST_NODE":             "add a node first",
	"UNKNOWN_SHARD":         "list the shards with: granary shard ls",
	"CANNOT_MOVE":           "check replica placement with granary shard ls and node status with granary node ls",
	"SHARD_MOVES":           "retry when the current move is complete; granary top shows its progress",
	"NOT_DRAINING":          "list the nodes with: granary node ls",
	"NODE_DRAINED":          "to rejoin, start the node with an empty data directory",
	"UNKNOWN_TOPIC":         "list the topics with granary topic ls, or add one with granary topic create",
	"UNKNOWN_STREAM":        "list the topics with: granary topic ls",
	"UNKNOWN_SUBSCRIPTION":  "list the subscriptions with: granary subscription ls",
	"UNKNOWN_APP":           "create an app with: granary app apply FILE",
	"UNKNOWN_TRAINING":      "list the trainings with: granary app models APP",
	"UNKNOWN_VERSION":       "list the versions with: granary app history APP",
	"VERSION_CONFLICT":      "see what changed with: granary app history APP",
	"KEYS_LISTED":           "list the keys with: granary app lists APP",
	"KEY_CHANGING":          "see the backfill's progress with: granary app show APP",
	"ERASURE_INCOMPLETE":    "the same command with --dry-run shows what still keeps the key",
	"UNKNOWN_EVENT":         appHint,
	"UNKNOWN_ENTITY":        appHint,
	"UNKNOWN_LIST":          appHint,
	"UNKNOWN_ACTOR":         actorHint,
	"UNKNOWN_METHOD":        actorHint,
	"INVALID_ARGUMENTS":     actorHint,
	"UNKNOWN_DECISION":      "find ids with: granary sql 'SELECT * FROM APP_EVENT_decisions' (or APP_EVENT for lists)",
	"APP_DELETING":          "wait for the deletion with: granary app rm APP --yes",
	"TOO_MANY_APPS":         "list the apps with: granary app ls",
	"NAME_TAKEN":            "choose another name",
	"TOPIC_IN_USE":          "delete its subscriptions first with: granary subscription rm NAME",
	"PUSH_SUBSCRIPTION":     "create another subscription to the same stream",
	"REGISTRY_FULL":         "delete unused topics or subscriptions",
	"UPGRADE_PENDING":       "see what the upgrade waits for with: granary status",
	"INVALID_SQL":           TablesHint,
	"SQL_LIMIT_EXCEEDED":    "narrow the query; the node's --limit flag raises the limits named sql-*",
	"INVALID_PAYLOAD":       kindHint,
	"INVALID_POSITION":      positionHint,
	"POSITION_OUT_OF_RANGE": positionHint,
}

// Hints for more than one reason.
const (
	appHint      = "list an app's events and entities with: granary app show APP"
	actorHint    = "list an app's actors and their methods with: granary app show APP"
	kindHint     = "list a kind's events and example payloads with: granary kind show KIND"
	TablesHint   = "granary sql .tables lists the tables, and granary sql '.schema TABLE' their columns"
	positionHint = "use a position that granary tail printed for the same stream or kind, or --from beginning"
)

// hintFor is what to type next, as far as what a node said tells it.
func hintFor(f *Failure, c codes.Code) string {
	if f.Reason == UnknownEventType {
		if query := f.Values["query"]; query != "" {
			return "that type is a query; run: granary grain query KIND/KEY " + ShellQuote(LastPart(Plain(query)))
		}
		if kind := f.Values["kind"]; kind != "" {
			return "granary kind show " + ShellQuote(Plain(kind))
		}
		return kindHint
	}
	if position := f.Values["oldest_position"]; position != "" {
		return "to skip what has expired, use --from " + ShellQuote(Plain(position))
	}
	if column := f.Values["incomplete_column"]; column != "" {
		return "to read all rows, add the column, as in SELECT *, " + Plain(column)
	}
	if stream := f.Values["readable_stream"]; stream != "" {
		return "granary tail " + ShellQuote(Plain(stream))
	}
	if hint, ok := ReasonHints[f.Reason]; ok {
		return hint
	}
	return Hints[c]
}

// Failure makes a failure of the error of a call. What was asked is said in a few words ("get account/42").
func (n *Conn) Failure(asked string, err error) *Failure {
	var f *Failure
	if errors.As(err, &f) {
		return f
	}
	st, answered := status.FromError(err)
	switch {
	case n.unreachable(st, err):
		return n.unreachableFailure(asked, st)
	case errors.Is(err, context.Canceled) || st.Code() == codes.Canceled:
		return &Failure{Exit: ExitFailed, Problem: asked + ": interrupted", Cause: err}
	case !answered:
		return Fail("", "%s: %w", asked, err)
	}
	f = StatusFailure(st.Proto())
	message := st.Message()
	if st.Code() == codes.DeadlineExceeded && !hasInfo(st) {
		// the library has several texts for it, and which one comes is chance
		message = fmt.Sprintf("no response within %v", n.Timeout)
	}
	f.Problem = fmt.Sprintf("%s at %s: %s: %s", asked, n.Target, f.Code, message)
	f.Cause = err
	return f
}

// StatusFailure takes a google.rpc.Status apart. Its problem is the status' own message.
func StatusFailure(st *spb.Status) *Failure {
	c := codes.Code(st.GetCode())
	f := &Failure{Exit: ExitFailed, Problem: st.GetMessage(), Code: CodeName(c)}
	for _, detail := range status.FromProto(st).Details() {
		switch d := detail.(type) {
		case *errdetails.ErrorInfo:
			f.Reason, f.Values = d.GetReason(), d.GetMetadata()
		case *errdetails.BadRequest:
			for _, v := range d.GetFieldViolations() {
				f.Fields = append(f.Fields, FieldProblem{v.GetField(), v.GetDescription()})
			}
		case *errdetails.RetryInfo:
			f.retryAfter = d.GetRetryDelay().AsDuration().String()
		}
	}
	if f.Reason == nodeStarting {
		f.Exit = ExitUnreachable
	}
	f.Next = hintFor(f, c)
	return f
}

// hasInfo tells whether a status came from a node, which always says a reason, and not from the road to it.
func hasInfo(st *status.Status) bool {
	return slices.ContainsFunc(st.Details(), func(d any) bool {
		_, ok := d.(*errdetails.ErrorInfo)
		return ok
	})
}

// unreachable tells whether an error means that no node answered.
func (n *Conn) unreachable(st *status.Status, err error) bool {
	switch {
	case hasInfo(st):
		return false
	case st.Code() == codes.Unavailable:
		return true
	case st.Code() == codes.DeadlineExceeded || errors.Is(err, context.DeadlineExceeded):
		return !n.connected()
	}
	return false
}

// noPreface is in the error of a connection to somebody who does not speak as a node does, or not yet.
const noPreface = "server preface"

// MayBeBack tells whether a call failed that may succeed soon: a node said so, or was there and is not any more.
func (n *Conn) MayBeBack(err error) bool {
	st := status.Convert(err)
	return st.Code() == codes.Unavailable &&
		(hasInfo(st) || n.reached.Load() && !strings.Contains(st.Message(), noPreface))
}

func (n *Conn) unreachableFailure(asked string, st *status.Status) *Failure {
	why := st.Message()
	if dial := n.lastDialError(); dial != nil {
		why = dial.Error()
	}
	next := "start a node with granary dev, or set --target HOST:PORT"
	if strings.Contains(why, noPreface) { // somebody listens
		next = "the port is open but does not answer gRPC; check that --target is a node's API address, and see its log"
	}
	return &Failure{
		Exit:    ExitUnreachable,
		Problem: fmt.Sprintf("%s: cannot reach a node at %s: %s", asked, n.Target, why),
		Code:    CodeName(codes.Unavailable),
		Next:    next,
		Cause:   st.Err(),
	}
}

// CodeName is the name of a code as the API's documents write it: INVALID_ARGUMENT.
func CodeName(c codes.Code) string {
	if name, ok := code.Code_name[int32(c)]; ok {
		return name
	}
	return fmt.Sprintf("CODE_%d", c)
}

// IsDown tells whether an error means that nobody listens at the target.
func (n *Conn) IsDown(err error) bool { return n.unreachable(status.Convert(err), err) }
