package script

import (
	"errors"
	"fmt"
	"time"

	"go.starlark.net/starlark"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/document"
	pb "github.com/granary-dev/granary/proto/granary/actor/v1"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Turn is one call of a method.
type Turn struct {
	Host Host
	// Actor and Key name the actor.
	Actor, Key string
	Now        time.Time
	Method     string
	// Args and Defaults are objects. So is State, unless the actor has none yet.
	Args, State, Defaults *pb.Node
	// LastID is the highest id of a timer, request or waiter so far.
	LastID int64
	// Script is the digest that the actor has stored.
	Script uint64
	// IsThen makes a rejection a failure, because it would silently lose the result of a call that has taken effect.
	IsThen bool
	// Withheld is the part of [MaxSteps] that the turn may not use.
	Withheld int
}

// Host is the app and the node that run a turn.
type Host interface {
	// CheckActor refuses a name that is not ACTOR/KEY for an actor of the app.
	CheckActor(name string) error
	// CheckEvent refuses a type of event that the app does not take.
	CheckEvent(name string) error
	// Endpoint returns one of the app's endpoints.
	Endpoint(name string) (*appv1.EndpointSpec, error)
	// AdmitCall refuses a call, event or request that would prolong an endless chain.
	AdmitCall() error
	// Print takes the output of print.
	Print(text string)
}

// Result is what a turn has done.
type Result struct {
	*pb.Outcome
	// Growth is the change of the state's [document.Size].
	Growth int64
	// Members divides that among the state's members, by name.
	Members map[string]int64
	// Migrated says that _migrate has run before the method.
	Migrated bool
	// Steps includes those that were withheld.
	Steps int
}

// run is the execution of a turn, or of a script's top level.
type run struct {
	meter
	thread   starlark.Thread
	program  *Program
	turn     *Turn
	draft    draft
	state    dictView
	outcome  *pb.Outcome
	effects  int
	migrated bool
}

const runKey = "run"

func runOf(t *starlark.Thread) *run { return t.Local(runKey).(*run) }

func newRun(turn *Turn) *run {
	r := &run{turn: turn}
	r.thread.SetLocal(runKey, r)
	r.thread.Print = printLine
	return r
}

func printLine(t *starlark.Thread, text string) {
	if turn := runOf(t).turn; turn != nil {
		turn.Host.Print(text)
	}
}

// rejection is the error of reject.
type rejection struct{ reason string }

func (r *rejection) Error() string { return r.reason }

func reject(r *run, args starlark.Tuple, kwargs []starlark.Tuple) (starlark.Value, error) {
	var reason string
	err := starlark.UnpackArgs("reject", args, kwargs, "reason", &reason)
	if err != nil {
		return nil, err
	}
	if r.turn != nil && r.turn.IsThen {
		return nil, fmt.Errorf("reject(%q) in a then has no caller to tell; undo the step, and use ctx.answer", reason)
	}
	return nil, &rejection{clip(reason)}
}

// Run runs a method. The outcome of a rejection or a failure has only its status and its reason.
func (p *Program) Run(turn *Turn) Result {
	r := newRun(turn)
	r.program, r.outcome, r.draft.meter = p, &pb.Outcome{}, &r.meter
	r.steps = turn.Withheld
	defer r.draft.rollBack()
	fn, err := p.method(turn.Method, turn.Args)
	if err != nil {
		return Result{Outcome: Bug(p.file + ": " + err.Error())}
	}
	err = r.call(fn)
	if err == nil {
		r.outcome.Changes = r.draft.finish()
		return Result{r.outcome, r.draft.growth, r.draft.members, r.migrated, r.steps}
	}
	return Result{Outcome: r.outcomeOf(err), Steps: r.steps}
}

// outcomeOf classifies the error of a method. That of a migration is an [*Error], and always a bug.
func (r *run) outcomeOf(err error) *pb.Outcome {
	if rejected, ok := errors.AsType[*rejection](err); ok {
		return &pb.Outcome{Status: pb.Status_STATUS_REJECTED, Text: rejected.reason}
	}
	_, inScript := errors.AsType[*starlark.EvalError](err)
	_, inMigration := errors.AsType[*Error](err)
	o := r.program.FailureOf(r.turn.Method, err)
	if inScript || inMigration {
		o = Failure(r.program.explain(err).Error())
	}
	_, refused := errors.AsType[refusal](err)
	o.Bug = !refused
	return o
}

// Bug is [Failure] for a fault of the script, which no other actor receives.
func Bug(reason string) *pb.Outcome {
	return &pb.Outcome{Status: pb.Status_STATUS_FAILED, Text: clip(reason), Bug: true}
}

// Failure returns the outcome of a turn that has failed.
func Failure(reason string) *pb.Outcome {
	return &pb.Outcome{Status: pb.Status_STATUS_FAILED, Text: clip(reason)}
}

// FailureOf is [Failure] for a fault of a method as a whole, which gets the line of its definition.
func (p *Program) FailureOf(method string, err error) *pb.Outcome {
	return Failure(errorAt(p.functions[method].Position(), "%s: %v", method, err).Error())
}

func (r *run) call(fn *function) error {
	err := r.openState()
	if err == nil {
		err = r.migrate()
	}
	if err != nil {
		return err
	}
	kwargs := make([]starlark.Tuple, len(r.turn.Args.Children))
	for i, arg := range r.turn.Args.Children {
		kwargs[i] = starlark.Tuple{starlark.String(arg.Name), valueOf(arg)}
	}
	err = r.chargeKeywords(kwargs)
	if err != nil {
		return err
	}
	value, err := starlark.Call(&r.thread, fn.Function, starlark.Tuple{context{r}}, kwargs)
	if err != nil || r.outcome.Deferred != 0 {
		return err
	}
	r.outcome.Text, err = r.textOf(value)
	return err
}

// openState adds the declared members that the state lacks, so that a later edit of a default leaves it as it is.
func (r *run) openState() error {
	root := r.turn.State
	if root == nil {
		root = &pb.Node{Json: document.Object}
	}
	r.state.view = view{draft: &r.draft, node: root, depth: 1}
	for _, member := range r.turn.Defaults.GetChildren() {
		i, found := document.Find(root, member.Name)
		if found {
			continue
		}
		err := r.state.change(pb.Operation_OPERATION_INSERT, i, proto.CloneOf(member))
		if err != nil {
			return err
		}
	}
	return nil
}
