package script

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.starlark.net/starlark"

	"github.com/granary-dev/granary/grains/app/document"
	"github.com/granary-dev/granary/internal/spelling"
	pb "github.com/granary-dev/granary/proto/granary/actor/v1"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// namedParameters counts those before *args and **kwargs, which Starlark lists last.
func namedParameters(fn *starlark.Function) int {
	n := fn.NumParams()
	if fn.HasVarargs() {
		n--
	}
	if fn.HasKwargs() {
		n--
	}
	return n
}

func takesContext(fn *starlark.Function) bool { return namedParameters(fn) > fn.NumKwonlyParams() }

func nameOfParameter(fn *starlark.Function, i int) string {
	name, _ := fn.Param(i)
	return name
}

func signatureOf(name string, fn *starlark.Function) *appv1.ActorMethod {
	m := &appv1.ActorMethod{Name: name, Open: fn.HasKwargs()}
	for i := 1; i < namedParameters(fn); i++ {
		if fn.ParamDefault(i) == nil {
			m.Required = append(m.Required, nameOfParameter(fn, i))
		} else {
			m.Optional = append(m.Optional, nameOfParameter(fn, i))
		}
	}
	return m
}

// CheckArguments refuses an object with a missing or unknown argument.
func CheckArguments(m *appv1.ActorMethod, args *pb.Node) error {
	for _, arg := range args.Children {
		if m.Open || slices.Contains(m.Required, arg.Name) || slices.Contains(m.Optional, arg.Name) {
			continue
		}
		return fmt.Errorf("%s: %s", Describe(m),
			spelling.Unknown("argument", arg.Name, slices.Concat(m.Required, m.Optional)))
	}
	for _, name := range m.Required {
		if _, found := document.Find(args, name); !found {
			return fmt.Errorf("%s: the argument %s is missing", Describe(m), name)
		}
	}
	return nil
}

// Describe returns a signature such as hold(id, cents, [seconds]).
func Describe(m *appv1.ActorMethod) string {
	parameters := slices.Clone(m.Required)
	for _, name := range m.Optional {
		parameters = append(parameters, "["+name+"]")
	}
	if m.Open {
		parameters = append(parameters, "...")
	}
	return m.Name + "(" + strings.Join(parameters, ", ") + ")"
}

// Accepts reports whether a function takes all the arguments that an earlier form of it took.
func Accepts(now, before *appv1.ActorMethod) bool {
	isNew := func(name string) bool { return !slices.Contains(before.Required, name) }
	isGone := func(name string) bool {
		return !slices.Contains(now.Required, name) && !slices.Contains(now.Optional, name)
	}
	if slices.ContainsFunc(now.Required, isNew) {
		return false
	}
	return now.Open || !before.Open && !slices.ContainsFunc(slices.Concat(before.Required, before.Optional), isGone)
}

// method returns the function that takes some arguments.
func (p *Program) method(name string, args *pb.Node) (*function, error) {
	fn := p.functions[name]
	if fn == nil {
		return nil, p.unknownMethod(name)
	}
	return fn, CheckArguments(fn.signature, args)
}

func (p *Program) unknownMethod(name string) error {
	return errors.New(spelling.Unknown("method", name, slices.Sorted(maps.Keys(p.functions))))
}

// CheckListener refuses a script whose method for a type of event is missing or takes other arguments.
func (p *Program) CheckListener(event string) error {
	name := ListenerPrefix + event
	fn := p.functions[name]
	if fn == nil {
		return fmt.Errorf("%s has no method for the event %s; add def %s(ctx, event, decision)", p.file, event, name)
	}
	if CheckArguments(fn.signature, &pb.Node{Children: []*pb.Node{{Name: "decision"}, {Name: "event"}}}) != nil {
		return errorAt(fn.Position(), "an event passes its arguments by name; write def %s(ctx, event, decision)", name)
	}
	return nil
}
