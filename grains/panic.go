package grains

import (
	"fmt"
	"path"
	"runtime"
	"slices"
	"strings"
)

// A longer stack is shortened in the middle, which keeps the fault and the handler.
const placeFrames, stackFrames = 4, 32

// Panicked is the error of a turn whose handler panicked.
type Panicked struct {
	// Value that the handler panicked with.
	Value any
	// Place is the file and line of the panic and of the calls that led there, such as "tax.go:12 from cart.go:40".
	Place string
	// Stack has a line for each of those calls, with its function and full path.
	Stack string
}

// Error starts with the place, which so survives when a long message is cut.
func (p *Panicked) Error() string {
	if p.Place == "" {
		return fmt.Sprintf("the handler panicked: %v", p.Value)
	}
	return fmt.Sprintf("%s: the handler panicked: %v", p.Place, p.Value)
}

// panicked describes a recovered panic. The deferred function must call it directly.
func panicked(value any) *Panicked {
	var places, lines []string
	for _, f := range handlerFrames() {
		places = append(places, fmt.Sprintf("%s:%d", path.Base(f.File), f.Line))
		lines = append(lines, fmt.Sprintf("%s (%s:%d)", f.Function, f.File, f.Line))
	}
	return &Panicked{
		Value: value,
		Place: strings.Join(shorten(places, placeFrames), " from "),
		Stack: strings.Join(shorten(lines, stackFrames), "\n"),
	}
}

// handlerFrames returns the calls between the current panic and the function that recovers it, innermost first. It
// leaves out those of the Go runtime and of this package.
func handlerFrames() (found []runtime.Frame) {
	frames := runtime.CallersFrames(callers())
	deferred, more := frames.Next()
	for more {
		var f runtime.Frame
		f, more = frames.Next()
		inSDK := path.Dir(f.File) == path.Dir(deferred.File) && !strings.HasSuffix(f.File, "_test.go")
		inRuntime := strings.HasPrefix(f.Function, "runtime.") || strings.HasPrefix(f.Function, "internal/")
		switch {
		case inSDK && strings.HasPrefix(deferred.Function, f.Function+"."):
			return found
		case !inSDK && !inRuntime:
			found = append(found, f)
		}
	}
	return found
}

// callers returns the whole stack from the deferred function on.
func callers() []uintptr {
	const skip = 4 // runtime.Callers, callers, handlerFrames and panicked
	for size := 64; ; size *= 4 {
		stack := make([]uintptr, size)
		if n := runtime.Callers(skip, stack); n < size {
			return stack[:n]
		}
	}
}

func shorten(calls []string, most int) []string {
	if len(calls) <= most+1 {
		return calls
	}
	return slices.Concat(calls[:most/2], []string{"..."}, calls[len(calls)-most/2:])
}
