// Command peers benchmarks Granary against Redis, PostgreSQL, Restate and the bare pipeline of loadtest/baseline. Every
// run starts its own servers on loopback, sends seeded events and ends with a recount. It needs Linux. Run it with
// `make bench-peers`; loadtest/README.md describes the method.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

type options struct {
	workloads, systems string
	binaries           []binary
	rounds             int
	duration, warmUp   time.Duration
	long               time.Duration
	rate               float64
	keys, history      int
	events, appNodes   int
	cards              int
	shards             []int
	seed               uint64
	dir, out           string
	json, profile      bool
	rows               *regexp.Regexp // nil unless the matrix runs
	size               int
}

// binary is a build of Granary with extra flags for its nodes.
type binary struct {
	label, path string
	flags       []string
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "bench-peers:", err)
		os.Exit(1)
	}
}

func parse(args []string) (*options, error) {
	o := &options{}
	f := flag.NewFlagSet("bench-peers", flag.ContinueOnError)
	f.StringVar(&o.workloads, "workloads", "streams,callers,single,scale,cluster-callers",
		"comma-separated `names`; see below")
	f.StringVar(&o.systems, "systems", "", "comma-separated `names` of rows, such as granary,redis; "+
		"a name may end in * (default all)")
	f.Func("granary", "`[LABEL=]PATH [FLAG...]` of a binary; repeat to compare with the first (default bin/granary)",
		o.addBinary)
	f.IntVar(&o.rounds, "rounds", 3, "`number` of interleaved rounds")
	f.DurationVar(&o.duration, "for", 3*time.Second, "measured time per run, or the longest per phase of small-background")
	f.DurationVar(&o.warmUp, "warm-up", time.Second, "unmeasured time per run")
	f.DurationVar(&o.long, "long", 0,
		"length of an aging run (default 20m) or of small-soak (30m), in intervals of a minute, and at least 20 of them")
	f.Float64Var(&o.rate, "rate", 0,
		"events per second of an aging run or small-soak (default half of the measured peak), "+
			"or of app-decide and small-background (200)")
	f.IntVar(&o.keys, "keys", 10_000, "`number` of keys")
	f.IntVar(&o.history, "history", 200_000,
		"`number` of events that scale, cluster-* and the small-* workloads on one node store first")
	f.IntVar(&o.cards, "cards", 1_000_000,
		"`number` of cards in cluster-*, small-slices, small-million, small-soak, small-background "+
			"and the *-many systems of small-cards")
	f.IntVar(&o.events, "events", 100_000, "`number` of events in a run of the features workloads")
	f.IntVar(&o.appNodes, "app-nodes", 3, "`number` of nodes in the app-* workloads and small-soak")
	f.Func("shards", "comma-separated shard `counts` that the cluster-* workloads compare with the first "+
		"(default: the binary's, or 16,256 in cluster-shards)", o.setShards)
	f.Func("rows", "instead of workloads, time the operations whose SCENARIO/OPERATION/INTERFACE matches a `regexp`",
		func(text string) (err error) {
			o.rows, err = regexp.Compile(text)
			return err
		})
	f.IntVar(&o.size, "size", defaultSize, "`number` of payments in the small input of -rows")
	f.Uint64Var(&o.seed, "seed", 1, "random `seed`")
	f.StringVar(&o.dir, "dir", os.TempDir(), "parent `directory` of the servers' temporary data")
	f.StringVar(&o.out, "out", "build/bench-peers", "`directory` for results.json, results.md and results.svg")
	f.BoolVar(&o.json, "json", false, "print JSON instead of a table")
	f.BoolVar(&o.profile, "profile", false, "save a CPU profile of Granary's first node per run or interval in -out")
	f.SetOutput(io.Discard)
	if err := f.Parse(args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			usage(f, o)
		}
		return nil, err
	}
	switch {
	case f.NArg() > 0:
		return nil, fmt.Errorf("unexpected argument %q; see -help", f.Arg(0))
	case o.rounds < 1 || o.duration <= 0 || o.long != 0 && o.long < time.Second:
		return nil, errors.New("-rounds and -for must be positive, and -long at least 1s")
	case o.warmUp < 0 || o.history < 0 || !(o.rate >= 0):
		return nil, errors.New("-warm-up, -history and -rate must not be negative")
	case o.keys < callers || o.keys > 1_000_000:
		return nil, fmt.Errorf("-keys must be %d to 1000000", callers)
	case o.cards < callers || o.cards > 100_000_000:
		return nil, fmt.Errorf("-cards must be %d to 100000000", callers)
	case o.events < 1000 || o.events > 100_000_000:
		return nil, errors.New("-events must be 1000 to 100000000")
	case o.size < 1000 || o.size > 100_000:
		return nil, errors.New("-size must be 1000 to 100000")
	case o.appNodes < 1 || o.appNodes > 8:
		return nil, errors.New("-app-nodes must be 1 to 8")
	case len(o.binaries) == 0:
		return o, o.addBinary("bin/granary")
	}
	return o, nil
}

func usage(f *flag.FlagSet, o *options) {
	fmt.Println("Usage: make bench-peers ARGS='FLAG...'")
	f.SetOutput(os.Stdout)
	f.PrintDefaults()
	fmt.Println("\nWorkloads and their systems:")
	for _, w := range workloads(o) {
		var names []string
		for _, v := range w.variants {
			names = append(names, v.name)
		}
		fmt.Printf("  %-17s %s\n  %-17s %s\n", w.name, w.title, "", strings.Join(names, ", "))
	}
	fmt.Printf("\nScenarios and operations of -rows, whose interfaces are %s:\n", strings.Join(interfaces, ", "))
	for _, s := range scenarios {
		names := generate(len(s.operations), func(i int) string { return s.operations[i].name })
		fmt.Printf("  %-17s %s\n", s.name, strings.Join(names, ", "))
	}
}

func (o *options) setShards(text string) error {
	for word := range strings.SplitSeq(text, ",") {
		n, err := strconv.Atoi(word)
		if err != nil || n < 1 || n > 1024 || n&(n-1) != 0 || slices.Contains(o.shards, n) {
			return errors.New("want different powers of two up to 1024, such as 16,8,4")
		}
		o.shards = append(o.shards, n)
	}
	return nil
}

func (o *options) addBinary(text string) error {
	words := strings.Fields(text)
	if len(words) == 0 {
		return errors.New("the path is empty")
	}
	label, path, labeled := strings.Cut(words[0], "=")
	if !labeled {
		label, path = string(rune('A'+len(o.binaries))), label
	}
	if slices.ContainsFunc(o.binaries, func(b binary) bool { return b.label == label }) {
		return fmt.Errorf("the label %s is used twice", label)
	}
	path, err := exec.LookPath(path)
	if err != nil {
		return err
	}
	path, err = filepath.Abs(path)
	o.binaries = append(o.binaries, binary{label, path, words[1:]})
	return err
}

func run(ctx context.Context, args []string) error {
	o, err := parse(args)
	if err != nil {
		return err
	}
	if o.rows != nil {
		return runMatrix(ctx, o)
	}
	plan, err := selectWorkloads(o)
	if err != nil {
		return err
	}
	err = errors.Join(checkMachine(o.dir), checkPrograms(plan), checkQuotas(plan), os.MkdirAll(o.out, 0o755))
	if err != nil {
		return err
	}
	runs := map[rowID][]result{}
	err = runRounds(ctx, o, plan, runs)
	if len(runs) == 0 {
		return err
	}
	// A failed or interrupted benchmark still reports the runs that passed their recount.
	return errors.Join(err, newReport(o, plan, runs).write(o))
}

// runRounds interleaves the systems of each workload, and reverses their order in every other round.
func runRounds(ctx context.Context, o *options, plan []workload, runs map[rowID][]result) error {
	for round := range o.rounds {
		for _, w := range plan {
			if round > 0 && (w.figure == aging || w.figure == slowdown) { // these take too long to repeat
				continue
			}
			if w.figure == aging && round == 0 {
				if err := setHalfLoad(ctx, o, w.variants); err != nil {
					return fmt.Errorf("%s: %w", w.name, err)
				}
			}
			variants := slices.Clone(w.variants)
			if round%2 == 1 {
				slices.Reverse(variants)
			}
			for _, v := range variants {
				fmt.Fprintf(os.Stderr, "round %d of %d, %s, %s: ", round+1, o.rounds, w.name, v.label())
				if o.profile {
					name := fmt.Sprintf("%s-%s-%s-%d.pprof", w.name, v.name, v.binary.label, round+1)
					v.profile = filepath.Join(o.out, name)
				}
				r, err := measure(ctx, v)
				if err != nil {
					fmt.Fprintln(os.Stderr, "failed")
					return fmt.Errorf("%s, %s: %w", w.name, v.label(), err)
				}
				fmt.Fprintf(os.Stderr, "%s %s\n", number(r[w.figure]), w.figure.unit())
				id := rowID{w.name, v.label()}
				runs[id] = append(runs[id], r)
			}
		}
	}
	return nil
}
