// Package actorcalls is the load test of an app's actors. It renders calls from templates, sends them, and counts their
// outcomes by method.
//
// Invariant: every attempt of a call has the same idempotency key, and no other call has it.
package actorcalls

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/granary-dev/granary/grains/app/document"
	"github.com/granary-dev/granary/grains/app/kinds/actorkind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/script"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/spelling"
	"github.com/granary-dev/granary/loadtest/templated"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// maxWeight keeps the sum of the weights from overflowing.
const maxWeight = 1_000_000

// Options shape the calls of a run.
type Options struct {
	// Calls are templates of ACTOR/KEY METHOD [ARGUMENTS].
	Calls []string
	// Mix has a weight for each template, of which one must be positive. Nil means equal weights.
	Mix []uint
	// Run is unique to the run. Seed decides everything else.
	Run  string
	Seed uint64
	// GiveUp ends the retries of a call. The default is a minute.
	GiveUp time.Duration
}

// Call is a generated call.
type Call = *appv1.CallActorRequest

// Feed is an endless source of calls, and has the counts of their outcomes.
type Feed struct {
	spec    *appv1.Spec
	run     string
	giveUp  time.Duration
	sources []source
	weights uint64
	random  *rand.Rand
	seq     uint64

	mu     sync.Mutex
	report Report
}

type source struct {
	*templated.Template
	name   string
	weight uint64
}

// New checks trial calls of each template against the app's methods.
func New(s *appv1.Spec, o Options) (*Feed, error) {
	if len(s.Actors) == 0 {
		return nil, fmt.Errorf("the app %s has no actors; send its events with: granary load run app %[1]s", s.App)
	}
	if o.Mix != nil && len(o.Mix) != len(o.Calls) {
		return nil, fmt.Errorf("--mix needs one weight for each --call: got %d, want %d", len(o.Mix), len(o.Calls))
	}
	f := &Feed{spec: s, run: o.Run, giveUp: cmp.Or(o.GiveUp, time.Minute), random: rand.New(rand.NewPCG(o.Seed, 0xca11))}
	f.report.Methods = []*Method{}
	for i, text := range o.Calls {
		from := source{name: fmt.Sprint("call ", i+1), weight: 1}
		if o.Mix != nil {
			from.weight = uint64(o.Mix[i])
		}
		if from.weight > maxWeight {
			return nil, fmt.Errorf("a weight of --mix must be at most %d", maxWeight)
		}
		var err error
		from.Template, err = templated.Parse(from.name, text, o.Run, f.random.Uint64())
		if err != nil {
			return nil, err
		}
		err = from.Try(func() error { return f.try(from) })
		if err != nil {
			return nil, err
		}
		f.sources = append(f.sources, from)
		f.weights += from.weight
	}
	if f.weights == 0 {
		return nil, errors.New("--mix needs a weight above 0")
	}
	return f, nil
}

func (f *Feed) try(from source) error {
	call, err := from.render()
	if err != nil {
		return err
	}
	err = check(f.spec, call)
	if err != nil {
		return fmt.Errorf("%s: %w", from.name, err)
	}
	return nil
}

// check refuses what a node would refuse without running the script.
func check(s *appv1.Spec, call Call) error {
	declared := spec.Find(s.Actors, call.Actor)
	if declared == nil {
		return errors.New(spelling.Unknown("actor", call.Actor, spec.Names(s.Actors)))
	}
	err := plan.CheckActorKey(s.App, call.Actor, call.Key)
	if err != nil {
		return fmt.Errorf("invalid key %q: %w", excerpt.Of(call.Key), err)
	}
	method := spec.Find(declared.Methods, call.Method)
	if method == nil {
		return errors.New(spelling.Unknown("method", call.Method, spec.Names(declared.Methods)))
	}
	if len(call.Json) > actorkind.MaxArgumentBytes {
		return fmt.Errorf("the arguments have %d bytes; at most %d are allowed", len(call.Json), actorkind.MaxArgumentBytes)
	}
	args, err := document.Parse(call.Json)
	if err != nil {
		return fmt.Errorf("the arguments `%s`: %w", excerpt.Of(call.Json), err)
	}
	if args.Json != document.Object {
		return errors.New(`the arguments must be a JSON object, such as {"cents": 5}`)
	}
	return script.CheckArguments(method, args)
}

func (s source) render() (Call, error) {
	text, err := s.Render()
	if err != nil {
		return nil, err
	}
	name, rest := cutWord(string(text))
	method, args := cutWord(rest)
	actorName, key, hasKey := strings.Cut(name, "/")
	if !hasKey || method == "" {
		return nil, fmt.Errorf("%s: want ACTOR/KEY METHOD [ARGUMENTS], got `%s`", s.name, excerpt.Of(string(text)))
	}
	return &appv1.CallActorRequest{Actor: actorName, Key: key, Method: method, Json: cmp.Or(args, document.Object)}, nil
}

func cutWord(text string) (word, rest string) {
	text = strings.TrimSpace(text)
	end := strings.IndexFunc(text, unicode.IsSpace)
	if end < 0 {
		return text, ""
	}
	return text[:end], strings.TrimSpace(text[end:])
}

// Next returns the next call.
func (f *Feed) Next() (Call, error) {
	i := 0
	for draw := f.random.Uint64N(f.weights); draw >= f.sources[i].weight; i++ {
		draw -= f.sources[i].weight
	}
	call, err := f.sources[i].render()
	if err != nil {
		return nil, err
	}
	f.seq++
	call.App, call.RequestId = f.spec.App, "load-"+f.run+"-"+strconv.FormatUint(f.seq, 10)
	return call, nil
}
