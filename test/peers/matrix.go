package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// The matrix times each operation through each interface, on a small input and on a large one.

// largeFactor is the size of the large input over that of the small one.
const largeFactor = 10

// scenario is a sequence of operations on one new node.
type scenario struct {
	name string
	// app is applied first, unless it is empty.
	app        string
	scripts    map[string]string
	postgres   bool
	operations []operation
}

// operation is a row of the matrix for each interface that its calls offer.
type operation struct {
	name string
	// unit is what the figures are per, and count gives their number in a call. The default is one call.
	unit  string
	count func(size int) int
	// calls is the number of measured calls. Several calls follow a warm-up, and a single one stands alone.
	calls int
	// setup operations store what later ones need, so they always run.
	setup bool
	next  func(*bench) call
	// before and after are optional, and not measured.
	before, after func(*bench, context.Context) error
}

// bench is a scenario's servers and input at one size.
type bench struct {
	size     int
	random   *rand.Rand
	serial   int
	node     *granaryServer
	postgres *smallPostgres // may be nil
	payments *paymentHistory
}

// id returns a text that it has not returned before.
func (b *bench) id(prefix string) string {
	b.serial++
	return fmt.Sprint(prefix, b.serial)
}

// key returns one of n keys.
func (b *bench) key(prefix string, n int) string { return fmt.Sprint(prefix, b.random.IntN(n)) }

// cost is in microseconds per unit.
type cost struct {
	Server  float64 `json:"server_cpu_us"`
	Caller  float64 `json:"caller_cpu_us"`
	Elapsed float64 `json:"elapsed_us"`
}

func runMatrix(ctx context.Context, o *options) error {
	m := &matrix{Machine: machine(), Seed: o.seed, Sizes: [2]int{o.size, largeFactor * o.size}}
	err := errors.Join(checkMachine(o.dir), os.MkdirAll(o.out, 0o755))
	for _, s := range scenarios {
		for scale := 0; err == nil && scale < len(m.Sizes) && s.isSelected(o.rows, s.operations...); scale++ {
			err = s.run(ctx, o, m, scale)
		}
	}
	if len(m.Rows) == 0 {
		return cmp.Or(err, fmt.Errorf("-rows %s matches no SCENARIO/OPERATION/INTERFACE", o.rows))
	}
	return errors.Join(err, m.write(o))
}

func (s scenario) isSelected(rows *regexp.Regexp, operations ...operation) bool {
	return slices.ContainsFunc(operations, func(op operation) bool {
		return slices.ContainsFunc(interfaces, func(name string) bool {
			return rows.MatchString(s.name + "/" + op.name + "/" + name)
		})
	})
}

func (s scenario) run(ctx context.Context, o *options, m *matrix, scale int) (err error) {
	b := &bench{size: m.Sizes[scale], random: rand.New(rand.NewPCG(o.seed, 0))}
	hosts := make([]*host, 2) // their CPU times are separate
	for i := range hosts {
		hosts[i], err = newHost(o.dir)
		if err != nil {
			return err
		}
		defer func() { err = hosts[i].close(err) }()
	}
	callers, err := s.start(ctx, o, b, hosts[0], hosts[1])
	if err != nil {
		return fmt.Errorf("%s: %w", s.name, err)
	}
	for _, op := range s.operations {
		if !op.setup && !s.isSelected(o.rows, op) {
			continue
		}
		sample := op.next(b)
		for _, c := range callers {
			name := s.name + "/" + op.name + "/" + c.name
			if !c.offers(sample) || !op.setup && c.name != reference && !o.rows.MatchString(name) {
				continue
			}
			fmt.Fprintf(os.Stderr, "%s, size %d: ", name, b.size)
			spent, err := op.measure(ctx, b, c)
			if err != nil {
				fmt.Fprintln(os.Stderr, "failed")
				return fmt.Errorf("%s: %w", name, err)
			}
			unit := cmp.Or(op.unit, "call")
			fmt.Fprintf(os.Stderr, "%s + %s µs per %s\n", number(spent.Server), number(spent.Caller), unit)
			m.row(s.name+"/"+op.name, c.name, unit).Costs[scale] = spent
		}
	}
	return nil
}

func (s scenario) start(ctx context.Context, o *options, b *bench, h, postgresHost *host) ([]caller, error) {
	v := variant{binary: o.binaries[0], nodes: 1, batch: 1, profile: "served"}
	node, err := startGranary(ctx, h, v)
	if err != nil {
		return nil, err
	}
	b.node = node.(*granaryServer)
	if s.app != "" {
		request := &appv1.ApplyAppRequest{Source: s.app, Scripts: s.scripts}
		err = h.await(ctx, func(ctx context.Context) error { return b.node.applyRequest(ctx, request) })
		if err != nil {
			return nil, err
		}
	}
	callers, err := b.connect(ctx)
	if err != nil || !s.postgres {
		return callers, err
	}
	postgres, err := startPostgres(ctx, postgresHost, variant{nodes: 1, small: true})
	b.postgres, _ = postgres.(*smallPostgres)
	return append(callers, b.postgresCaller(postgresHost)), err
}

// measure makes an operation's calls one after another, and includes the work that follows their replies.
func (op operation) measure(ctx context.Context, b *bench, c caller) (cost, error) {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	n := max(op.calls*min(b.size, defaultSize)/defaultSize/c.slowness, min(op.calls, 2))
	calls := make([]call, n/10+min(n-1, 1)+n)
	for i := range calls {
		calls[i] = op.next(b)
	}
	warmUp, calls := calls[:len(calls)-n], calls[len(calls)-n:]
	err := op.prepare(ctx, b, c, warmUp)
	if err != nil {
		return cost{}, err
	}
	before, err := c.host.settledCPU(ctx)
	if err != nil {
		return cost{}, err
	}
	start := time.Now()
	replies, seconds, err := c.run(ctx, calls)
	elapsed := time.Since(start).Seconds()
	if err != nil {
		return cost{}, err
	}
	after, err := c.host.settledCPU(ctx)
	if err == nil && op.after != nil && c.name != reference {
		err = op.after(b, ctx)
	}
	if err == nil && c.name != reference {
		err = b.checkEffects(ctx, calls)
	}
	if op.count != nil {
		n *= op.count(b.size)
	}
	per := 1e6 / float64(n)
	return cost{(after - before) * per, seconds * per, elapsed * per}, cmp.Or(err, checkReplies(calls, replies))
}

// prepare also runs the node's GC, because one cycle can take longer than all calls of a row.
func (op operation) prepare(ctx context.Context, b *bench, c caller, warmUp []call) error {
	_, _, err := c.run(ctx, warmUp)
	if err != nil || c.name == reference {
		return err
	}
	_, err = b.node.fetch(ctx, b.node.addresses[0], "/debug/pprof/heap?gc=1", stallTimeout)
	if err != nil || op.before == nil {
		return err
	}
	return op.before(b, ctx)
}

// settledCPU returns the servers' CPU time once they use under a tenth of a core, or after a minute.
func (h *host) settledCPU(ctx context.Context) (float64, error) {
	const step = 25 * time.Millisecond
	before, err := h.cpuSeconds()
	for i := 0; err == nil; i++ {
		time.Sleep(step)
		var now float64
		now, err = h.cpuSeconds()
		if now-before < step.Seconds()/10 || time.Duration(i)*step > time.Minute {
			return now, err
		}
		before, err = now, cmp.Or(err, ctx.Err())
	}
	return 0, err
}

// checkEffects checks a sample of the calls, because some reads scan all that is stored.
func (b *bench) checkEffects(ctx context.Context, calls []call) error {
	const samples = 4
	for i := len(calls) - 1; i >= 0; i -= 1 + len(calls)/samples {
		for read := calls[i].effect; read != nil; read = read.effect {
			err := b.awaitReply(ctx, *read)
			if err != nil {
				return fmt.Errorf("call %d has had no effect: %w", i, err)
			}
		}
	}
	return nil
}

// awaitReply repeats a read until its reply matches.
func (b *bench) awaitReply(ctx context.Context, read call) error {
	return b.node.host.await(ctx, func(ctx context.Context) error {
		reply, err := read.rpc(ctx, b.node.conns[0])
		if err != nil {
			return err
		}
		return checkReplies([]call{read}, []any{reply})
	})
}

func checkReplies(calls []call, replies []any) error {
	for i, c := range calls {
		text := fmt.Sprint(replies[i])
		if message, ok := replies[i].(proto.Message); ok {
			text = protojson.Format(message)
		}
		if !regexp.MustCompile(c.want).MatchString(text) {
			return fmt.Errorf("the reply does not match %s: %.1000s", c.want, text)
		}
	}
	return nil
}

// matrix is the report.
type matrix struct {
	Machine string       `json:"machine"`
	Seed    uint64       `json:"seed"`
	Sizes   [2]int       `json:"sizes"`
	Rows    []*matrixRow `json:"rows"`
}

type matrixRow struct {
	Operation string  `json:"operation"`
	Interface string  `json:"interface"`
	Unit      string  `json:"unit"`
	Costs     [2]cost `json:"costs"`
	// Both ratios are of the server's and the caller's CPU time together, with the large input.
	Growth     float64 `json:"large_to_small,omitempty"`
	ToPostgres float64 `json:"to_postgres,omitempty"`
}

func (r *matrixRow) cpu(scale int) float64 { return r.Costs[scale].Server + r.Costs[scale].Caller }

func (m *matrix) row(operation, via, unit string) *matrixRow {
	i := slices.IndexFunc(m.Rows, func(r *matrixRow) bool { return r.Operation == operation && r.Interface == via })
	if i < 0 {
		i, m.Rows = len(m.Rows), append(m.Rows, &matrixRow{Operation: operation, Interface: via, Unit: unit})
	}
	return m.Rows[i]
}

func (m *matrix) write(o *options) error {
	lines := [][]string{{"Operation", "Interface", "Per", "Small: server", "caller", "Large: server", "caller", "elapsed",
		"Growth", "× PostgreSQL"}}
	for _, r := range m.Rows {
		r.Growth = r.cpu(1) / r.cpu(0)
		for _, other := range m.Rows {
			if other != r && other.Operation == r.Operation && other.Interface == reference && other.cpu(1) > 0 {
				r.ToPostgres = r.cpu(1) / other.cpu(1)
			}
		}
		cells, small, large := []string{r.Operation, r.Interface, r.Unit}, r.Costs[0], r.Costs[1]
		for _, x := range []float64{small.Server, small.Caller, large.Server, large.Caller, large.Elapsed, r.Growth,
			r.ToPostgres} {
			cell := "-"
			if x > 0 {
				cell = number(x)
			}
			cells = append(cells, cell)
		}
		lines = append(lines, cells)
	}
	data, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return err
	}
	if o.json {
		fmt.Println(string(data))
	} else {
		fmt.Printf("\nCPU and elapsed time in µs, at sizes %d and %d; %s. Growth is 1 if the cost per unit stays.\n\n%s",
			m.Sizes[0], m.Sizes[1], m.Machine, aligned(lines))
	}
	return os.WriteFile(filepath.Join(o.out, "matrix.json"), append(data, '\n'), 0o644)
}
