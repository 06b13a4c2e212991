// Package script compiles and runs the Starlark scripts of actors. It rewrites a script so that each operation is
// charged before it runs, because Starlark itself limits neither memory nor the work of its built-in functions.
//
// Invariant: a run leaves the state as it was, and returns its changes. Its time and memory are bounded by [MaxSteps].
package script

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.starlark.net/resolve"
	"go.starlark.net/starlark"
	"go.starlark.net/syntax"

	"github.com/granary-dev/granary/internal/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Limits of a script and of one turn.
const (
	MaxScriptBytes = 128 << 10
	// MaxSharedFiles counts the files that one script loads, directly or not.
	MaxSharedFiles = 64
	// MaxSteps counts the names, operators and literals that run, and the elements that operations go through.
	MaxSteps = 1_000_000
	// MaxValueBytes bounds a string or list that one operation builds. An element takes 16 bytes.
	MaxValueBytes = 4 << 20
	// MaxEffects counts the calls, events, requests, timers, cancellations, answers and messages.
	MaxEffects = 1000
)

// ListenerPrefix precedes a type of event in the name of the method that the event calls.
const ListenerPrefix = "on_"

// maxReason bounds the text of a rejection or an error.
const maxReason = 1000

var dialect = &syntax.FileOptions{Set: true, While: true}

// Program is a compiled script. It is safe for concurrent use.
type Program struct {
	// Mistakes keep a new script from being applied. A stored one runs regardless, and fails in those parts.
	Mistakes []*Error
	// Digest identifies the text of the script and of all that it loads. Actors store it, so its definition is fixed.
	Digest uint64

	// Shared has the files that the script loads, directly or not, ordered by path.
	Shared []*appv1.SharedFile
	// Calls are those of ctx.call with a literal method.
	Calls []Call

	file      string
	functions map[string]*function
	// reachable has the mentions of the script, and of the shared code that it can reach.
	reachable []*mentions
}

type function struct {
	*starlark.Function
	signature *appv1.ActorMethod
}

// Error is a fault at a place in a script.
type Error struct {
	File    string
	Line    int32
	Message string
}

func (e *Error) Error() string { return fmt.Sprintf("%s:%d: %s", e.File, e.Line, e.Message) }

func errorAt(at syntax.Position, format string, args ...any) *Error {
	return &Error{at.Filename(), at.Line, clip(fmt.Sprintf(format, args...))}
}

func clip(reason string) string { return excerpt.Message(strings.ToValidUTF8(reason, "?"), maxReason) }

// Compile is [CompileWith] for a script that is stored with its shared files.
func Compile(file, text string, shared ...*appv1.SharedFile) (*Program, error) {
	return CompileWith(file, text, func(path string) (string, error) {
		i := slices.IndexFunc(shared, func(f *appv1.SharedFile) bool { return f.Path == path })
		if i < 0 {
			return "", errors.New("it is not stored with the script")
		}
		return shared[i].Text, nil
	})
}

// CompileWith checks a script and runs its top level. read returns a shared file by its path within the app's
// directory. The error is an [*Error].
func CompileWith(file, text string, read func(path string) (string, error)) (*Program, error) {
	p := &Program{file: file, functions: map[string]*function{}}
	l := &loader{run: newRun(nil), read: read, units: map[string]*unit{}}
	main, err := l.compile(file, text)
	if err != nil {
		return nil, p.explain(err)
	}
	p.Shared, p.reachable = l.shared(), main.reachable()
	p.Digest = digestOf(text, p.Shared)
	p.addMethods(main.globals)
	p.checkCalls()
	return p, nil
}

func digestOf(text string, shared []*appv1.SharedFile) uint64 {
	hash := sha256.New()
	hash.Write([]byte(text))
	for _, f := range shared {
		hash.Write(fmt.Appendf(nil, "\x00%s\x00%s", f.Path, f.Text))
	}
	return binary.BigEndian.Uint64(hash.Sum(nil))
}

func (p *Program) addMethods(globals starlark.StringDict) {
	for _, name := range globals.Keys() {
		fn, ok := globals[name].(*starlark.Function)
		if !ok || !takesContext(fn) {
			continue
		}
		p.functions[name] = &function{fn, signatureOf(name, fn)}
		if first := nameOfParameter(fn, 0); Public(name) && first != "ctx" {
			p.Mistakes = append(p.Mistakes, errorAt(fn.Position(), "clients could call %s, which would get ctx as %s; "+
				"name a helper _%[1]s, and a method's first parameter ctx", name, first))
		}
	}
}

// explain finds the line of the script at which an error arose.
func (p *Program) explain(err error) *Error {
	if own, ok := errors.AsType[*Error](err); ok {
		return own
	}
	if invalid, ok := errors.AsType[syntax.Error](err); ok {
		return errorAt(invalid.Pos, "%s", withHint(invalid.Msg))
	}
	if unresolved, ok := errors.AsType[resolve.ErrorList](err); ok {
		return errorAt(unresolved[0].Pos, "%s", withHint(unresolved[0].Msg))
	}
	if failed, ok := errors.AsType[*starlark.EvalError](err); ok {
		if placed := p.place(failed); placed != nil {
			return placed
		}
	}
	return &Error{p.file, 1, clip(err.Error())}
}

// place returns nil for an error outside all scripts. One in a shared file also names the script's own line.
func (p *Program) place(failed *starlark.EvalError) (placed *Error) {
	for _, frame := range slices.Backward(failed.CallStack) {
		own := frame.Pos.Filename() == p.file
		switch {
		case frame.Pos.Line == 0: // a built-in function
		case placed == nil:
			placed = errorAt(frame.Pos, "%s", withHint(viewNames.Replace(failed.Msg)))
		case own:
			placed.Message += fmt.Sprintf(" (called from %s:%d)", p.file, frame.Pos.Line)
		}
		if own {
			break
		}
	}
	return placed
}

// Public reports whether clients may call the function with a name.
func Public(name string) bool {
	return !strings.HasPrefix(name, "_") && !strings.HasPrefix(name, ListenerPrefix)
}

// Signatures returns the functions that can be called as methods, ordered by name.
func (p *Program) Signatures() (all []*appv1.ActorMethod) {
	for _, name := range slices.Sorted(maps.Keys(p.functions)) {
		all = append(all, p.functions[name].signature)
	}
	return all
}

// Mentions reports whether the script has a name as a string, as it would to set a timer or make a call.
func (p *Program) Mentions(name string) bool {
	return slices.ContainsFunc(p.reachable, func(m *mentions) bool { return m.literals[name] })
}
