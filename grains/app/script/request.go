package script

import (
	"crypto/sha256"
	"errors"
	"fmt"

	"go.starlark.net/starlark"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/document"
	"github.com/granary-dev/granary/internal/excerpt"
	pb "github.com/granary-dev/granary/proto/granary/actor/v1"
)

const (
	maxIDBytes = 1024
	// maxHeaderID is what payment services commonly take.
	maxHeaderID = 255
)

// headerID returns an id as printable ASCII without spaces, which every server reads from a header as it was sent.
// Different ids stay different.
func headerID(id string) string {
	var encoded []byte
	for _, b := range []byte(id) {
		if b <= ' ' || b > '~' || b == '%' {
			encoded = fmt.Appendf(encoded, "%%%02X", b)
		} else {
			encoded = append(encoded, b)
		}
	}
	if len(encoded) <= maxHeaderID {
		return string(encoded)
	}
	digest := fmt.Sprintf("%%%%%x", sha256.Sum256([]byte(id)))
	return string(encoded[:maxHeaderID-len(digest)]) + digest
}

// request is ctx.call.
func (r *run) request(args starlark.Tuple, kwargs []starlark.Tuple) error {
	q := &pb.Request{}
	var given, keep starlark.Value
	err := starlark.UnpackArgs("call", args, kwargs, "actor", &q.To, "method", &q.Method, "args??", &given,
		"then??", &q.Then, "keep??", &keep)
	if err == nil {
		err = r.turn.Host.CheckActor(q.To)
	}
	if err != nil {
		return err
	}
	if grains.CheckKey(q.Method) != nil {
		return fmt.Errorf("%q cannot name a method", excerpt.Of(q.Method))
	}
	arguments, err := r.objectArgument("args", given)
	if err != nil {
		return err
	}
	return r.addRequest(q, arguments, keep)
}

// send is ctx.send.
func (r *run) send(args starlark.Tuple, kwargs []starlark.Tuple) error {
	q := &pb.Request{}
	var given, keep starlark.Value
	err := starlark.UnpackArgs("send", args, kwargs, "event", &q.Event, "fields", &given, "then??", &q.Then,
		"keep??", &keep)
	if err == nil {
		err = r.turn.Host.CheckEvent(q.Event)
	}
	if err != nil {
		return err
	}
	fields, err := r.objectArgument("fields", given)
	if err != nil {
		return err
	}
	return r.addRequest(q, fields, keep)
}

// post is ctx.http.
func (r *run) post(args starlark.Tuple, kwargs []starlark.Tuple) error {
	q := &pb.Request{}
	var given, keep starlark.Value
	err := starlark.UnpackArgs("http", args, kwargs, "endpoint", &q.Endpoint, "id", &q.IdempotencyKey, "body", &given,
		"then??", &q.Then, "keep??", &keep)
	if err != nil {
		return err
	}
	endpoint, err := r.turn.Host.Endpoint(q.Endpoint)
	if err != nil {
		return err
	}
	q.Url, q.Timeout = endpoint.Url, endpoint.TimeoutMicros
	if q.IdempotencyKey == "" || len(q.IdempotencyKey) > maxIDBytes {
		return fmt.Errorf("the id must have 1 to %d bytes; got %d", maxIDBytes, len(q.IdempotencyKey))
	}
	q.IdempotencyKey = headerID(q.IdempotencyKey)
	body, err := r.nodeOf(given, 0)
	if err != nil {
		return err
	}
	return r.addRequest(q, body, keep)
}

func (r *run) addRequest(q *pb.Request, args *pb.Node, keep starlark.Value) error {
	err := r.expectResult(q, keep)
	if err != nil {
		return err
	}
	if q.Then != "" || q.To == "" { // an outbox always reports the result
		q.Id = r.newID()
	}
	q.Args = document.JSON(args)
	r.outcome.Requests = append(r.outcome.Requests, q)
	return r.turn.Host.AdmitCall()
}

// expectResult checks now that then can take the result, because the callee cannot be undone later.
func (r *run) expectResult(q *pb.Request, keep starlark.Value) error {
	if q.Then == "" && keep != nil {
		return errors.New("keep needs then")
	}
	if q.Then == "" {
		return nil
	}
	kept, err := r.objectArgument("keep", keep)
	if err != nil {
		return err
	}
	q.Keep = document.JSON(kept)
	args, err := document.Decode(ResultArguments(q.Keep, &pb.Result{Text: "null"}))
	if err != nil {
		return fmt.Errorf("keep cannot have result or error: %w", err)
	}
	_, err = r.program.method(q.Then, args)
	return err
}

// ResultArguments returns the arguments of a then, as JSON.
func ResultArguments(keep string, result *pb.Result) string {
	members := `{"error":null,"result":` + result.Text
	if result.Status != pb.Status_STATUS_UNSPECIFIED {
		reason := result.Text
		if reason == "" { // a script tests whether it is empty
			reason = "rejected"
		}
		members = `{"error":` + document.Quote(reason) + `,"result":null`
	}
	if keep == document.Object {
		return members + "}"
	}
	return members + "," + keep[1:]
}
