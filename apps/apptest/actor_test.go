package apptest

import (
	"fmt"
	"strings"
	"testing"
)

// gates ends before line 8, which has a test's first step.
const gates = `
app: gates
actors:
  gate: {file: gate.star, state: {n: 0, waiting: []}}
  brief: {file: gate.star, state: {n: 0}, ttl: 1h}
tests:
  one:
`

func runGates(t *testing.T, steps ...string) (*node, Result, error) {
	t.Helper()
	s, examples, err := parse(t, gates+"  - "+strings.Join(steps, "\n  - "))
	if err != nil {
		t.Fatal(err)
	}
	n := startNode(t, s)
	result, err := n.run(t.Context(), examples[0])
	return n, result, err
}

func TestActorStepsThatFail(t *testing.T) {
	const (
		division = `gate.star:20: floored division by zero"`
		read     = "{get: gate, key: z, expect: {state: {n: 0}}}"
	)
	for want, steps := range map[string][]string{
		`8 result 2 1`:                   {"{call: gate.add, key: a, expect: {result: 2}}"},
		`8 result null 1`:                {"{call: gate.add, key: a, expect: {result: null}}"},
		`8 refused true false`:           {"{call: gate.add, key: a, expect: {refused: true}}"},
		`8 failed true false`:            {"{call: gate.add, key: a, expect: {failed: true}}"},
		`8 refused false "closed today"`: {"{call: gate.refuse, key: a, expect: {failed: true}}"},
		`8 failed false "` + division:    {"{call: gate.divide, key: a, with: {by: 0}, expect: {refused: true}}"},
		`8 failed "x" "` + division:      {"{call: gate.divide, key: a, with: {by: 0}, expect: {failed: x}}"},
		`9 n 0 1`:                        {"{call: gate.add, key: z}", read},
		`8 result "late" ` + noAnswer: {
			"{call: gate.wait, key: a, with: {seconds: 60}, expect: {result: late}}", "{after: 59s}"},
		`8 result "early" "late"`: {
			"{call: gate.wait, key: a, with: {seconds: 60}, expect: {result: early}}", "{after: 1m}"},
		`8 failed false "dead letter of gate/b: ` + strings.TrimSuffix(division, `"`) + ` (in divide, from gate/a)"`: {
			"{call: gate.tell, key: a, with: {to: gate/b, method: divide, args: {by: 0}}, expect: {failed: true}}"},
		`9 failed false "dead letter of gate/a: ` + strings.TrimSuffix(division, `"`) + ` (in divide)"`: {
			"{call: gate.later, key: a, with: {seconds: 5, method: divide, args: {by: 0}}}", "{after: 1d}", read},
	} {
		_, result, err := runGates(t, steps...)
		if err != nil || result.Passed || len(result.Differences) != 1 {
			t.Errorf("%v: got %+v, %v", steps, result, err)
			continue
		}
		d := result.Differences[0]
		if got := fmt.Sprintf("%d %s %s %s", d.Line, d.Name, d.Want, d.Got); got != want {
			t.Errorf("%v: got %s, want %s", steps, got, want)
		}
	}
}

// The two chains have the same id, and together they exceed the limit of one.
func TestEachTestCountsItsOwnChains(t *testing.T) {
	for range 2 {
		_, result, err := runGates(t, "{call: gate.count_down, key: a, with: {n: 5100}}",
			"{get: gate, key: a, expect: {state: {n: 5101}}}")
		if !result.Passed {
			t.Fatalf("got %+v, %v", result, err)
		}
	}
}

func TestPrintIsBounded(t *testing.T) {
	_, result, err := runGates(t, "{after: 1s}", "{call: gate.say, key: a, with: {times: 1002}, expect: {result: null}}")
	if len(result.Printed) != maxPrintedLines || result.Unprinted != 2 {
		t.Fatalf("got %d lines and %d more, %v", len(result.Printed), result.Unprinted, err)
	}
	if want := (Printed{9, "gate/a", "line 1"}); result.Printed[1] != want {
		t.Errorf("got %+v, want %+v", result.Printed[1], want)
	}
}

func TestEndlessTimerEndsTheTest(t *testing.T) {
	s, examples, err := parse(t, gates+`
  - {call: gate.tick, key: a, with: {seconds: 1}, expect: {result: null}}
  - {after: 3650d}`)
	if err != nil {
		t.Fatal(err)
	}
	n := startNode(t, s)
	n.scripts.wakeups = maxWakeups - 10
	_, err = n.run(t.Context(), examples[0])
	if !strings.Contains(fmt.Sprint(err), "line 10: the actors' timers have fired more than") {
		t.Errorf("got %v", err)
	}
}

func TestExpiryCostsEachActorAFewTurns(t *testing.T) {
	const keys = 200
	n, result, err := runGates(t, fmt.Sprintf("{call: brief.add, key: k$n, repeat: %d, every: 1m}", keys),
		"{get: brief, key: k200, after: 3650d, expect: {state: {n: 0}}}")
	if turns := n.shard.Stats().Turns; !result.Passed || turns > 10+3*keys {
		t.Errorf("got %+v and %v after %d turns", result, err, turns)
	}
}
