//go:build sql && unix

package e2e

import (
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// oracleFeature is a feature in an app file's words and in DuckDB's. In sql, :t is the end of the window.
type oracleFeature struct {
	entity, name, yaml, sql string
	hours                   int // 0 is all time
}

var oracleFeatures = []oracleFeature{
	{"card", "n_1h", "count: payment", "count(*)", 1},
	{"card", "n_7d", "count: payment", "count(*)", 168},
	{"card", "n", "count: payment", "count(*)", 0},
	{"card", "large", "count: payment, where: amount > 100", "count(*) FILTER (amount > 100)", 720},
	{"card", "spent", "sum: payment.amount", "coalesce(sum(amount), 0)", 24},
	{"card", "mean", "avg: payment.amount", "avg(amount)", 720},
	{"card", "spread", "stddev: payment.amount", "stddev_samp(amount)", 720},
	{"card", "p95", "quantile: payment.amount, q: 0.95", "quantile_cont(amount, 0.95)", 2160},
	{"card", "merchants", "distinct: payment.merchant", "count(DISTINCT merchant)", 720},
	{"card", "latest", "last: payment.at", "max(ts)", 0},
	{"card", "age", "since_first: payment", "epoch(:t - min(ts))", 0},
	{"card", "idle", "since_last: payment", "epoch(:t - max(ts))", 168},
	{"merchant", "n_1d", "count: payment", "count(*)", 24},
	{"merchant", "lowest", "min: payment.amount", "min(amount)", 720},
	{"merchant", "highest", "max: payment.amount", "max(amount)", 720},
	{"merchant", "total", "sum: payment.amount", "coalesce(sum(amount), 0)", 0},
	{"merchant", "cards", "distinct: payment.card", "count(DISTINCT card)", 0},
	{"merchant", "regular", "top: payment.card", "list_sort(list_transform(map_entries(histogram(card)), " +
		"lambda e: (-e.value::BIGINT, e.key)))[1][2]", 720},
	{"device", "n_1d", "count: payment", "count(*)", 24},
	{"device", "n_90d", "count: payment", "count(*)", 2160},
	{"device", "cards", "distinct: payment.card", "count(DISTINCT card)", 168},
	{"device", "merchants", "distinct: payment.merchant", "count(DISTINCT merchant)", 0},
	{"device", "mean", "avg: payment.amount", "avg(amount)", 2160},
	{"device", "median", "quantile: payment.amount, q: 0.5", "quantile_cont(amount, 0.5)", 2160},
}

// oracleApp leaves the device's field undeclared until its entity is added.
func oracleApp(entities ...string) string {
	file := "app: shop\nevents:\n  payment:\n    id: id\n    time: at\n    store: all\n" +
		"    fields: {id: string, at: time, card: string, merchant: string, amount: double" +
		map[bool]string{true: ", device: string"}[slices.Contains(entities, "device")] + "}\nentities:\n"
	for _, entity := range entities {
		file += fmt.Sprintf("  %s:\n    key: %[1]s\n    features:\n", entity)
		for _, f := range oracleFeatures {
			if over := map[bool]string{true: fmt.Sprintf(", over: %dh", f.hours)}[f.hours > 0]; f.entity == entity {
				file += fmt.Sprintf("      %s: {%s%s}\n", f.name, f.yaml, over)
			}
		}
	}
	return file
}

// oracleEvents reads APP_FILE, whose column APP_DEVICE is the device. Without one, it generates skewed payments.
func oracleEvents() string {
	if path := os.Getenv("APP_FILE"); path != "" {
		return fmt.Sprintf(`SELECT id, time::TIMESTAMP AS ts, account AS card, merchant, %s AS device,
			amount::DOUBLE AS amount FROM read_csv('%s', all_varchar = true)`, os.Getenv("APP_DEVICE"), path)
	}
	return `SELECT i::VARCHAR AS id, TIMESTAMP '2024-01-01' + to_seconds(i * 499) AS ts,
		'c' || floor(pow(300, hash(i, 1) % 1000 / 1000))::INT AS card, 'm' || hash(i, 2) % 700 AS merchant,
		'd' || nullif(floor(pow(20, hash(i, 3) % 1000 / 1000))::INT, 5) AS device, hash(i, 4) % 30000 / 100 AS amount
		FROM range(20000) r(i)`
}

const oracleParts = 24

// TestAppEqualsDuckDB imports shuffled events through a crash and a split, and adds an entity meanwhile.
func TestAppEqualsDuckDB(t *testing.T) {
	c := startSQLCluster(t, "--shards", "4")
	c.duck(t, "CREATE TABLE tx AS "+oracleEvents())
	for i := range oracleParts {
		c.duck(t, fmt.Sprintf(`COPY (SELECT ts AS "at", * EXCLUDE ts FROM tx WHERE hash(id) %% %d = %d
			ORDER BY hash(id, 1)) TO 'part%[2]d.csv'`, oracleParts, i))
	}
	apply := func(flags []string, entities ...string) {
		must(t, os.WriteFile(filepath.Join(c.dir, "app.yaml"), []byte(oracleApp(entities...)), 0o600))
		c.run(append([]string{"app", "apply", "app.yaml"}, flags...)...)
	}
	apply(nil, "card", "merchant")
	part := 0
	for _, disturb := range []func(){
		func() { c.crash(0) },
		func() { apply(nil, "card", "merchant", "device"); c.crash(1) },
		func() {
			testkit.SucceedsSoon(t, func() error { _, err := c.try("shard", "split", "1"); return err })
			apply([]string{"--wait"}, "card", "merchant", "device")
		},
	} {
		c.importWhile(part, oracleParts/3, disturb)
		part += oracleParts / 3
	}
	c.await("SELECT count(*) FROM shop_payment", c.duck(t, "SELECT count(*) FROM tx")[0][0])
	for _, at := range c.duck(t, "SELECT max(ts), quantile_disc(ts, 0.6) FROM tx")[0] {
		for _, entity := range []string{"card", "merchant", "device"} {
			c.compareFeatures(entity, at)
		}
	}
}

// crash kills a node with SIGKILL and starts it again.
func (c *sqlCluster) crash(n int) {
	old := c.nodes[n]
	must(c.t, old.Process.Kill())
	_ = old.Wait()
	c.nodes[n] = c.command(old.Args[1:]...)
	c.nodes[n].Stderr = c.t.Output()
	must(c.t, c.nodes[n].Start())
	for range c.nodes {
		c.await("SELECT count(*) >= 0 FROM shop_card", "1")
	}
}

// importWhile spreads some parts over a few seconds, and runs disturb from the second one on.
func (c *sqlCluster) importWhile(first, count int, disturb func()) {
	var imports []*exec.Cmd
	for i := range count {
		imports = append(imports, c.command("import", "app", "shop", "payment", fmt.Sprintf("part%d.csv", first+i),
			"--retry-for", "2m", "--target", strings.Join([]string{c.address(0, 0), c.address(1, 0), c.address(2, 0)}, ",")))
	}
	results, pace := make(chan error, count), time.NewTicker(400*time.Millisecond)
	defer pace.Stop()
	go func() {
		for _, cmd := range imports {
			_, err := outputOf(cmd)
			results <- err
			select {
			case <-pace.C:
			case <-c.t.Context().Done():
				return
			}
		}
	}()
	must(c.t, <-results)
	disturb()
	for range count - 1 {
		must(c.t, <-results)
	}
}

// oracle returns, by key, a feature's value when the start of its window is moved by a share of its length.
func (c *sqlCluster) oracle(f oracleFeature, at string, shifts ...float64) map[string][]string {
	var queries []string
	for _, shift := range shifts {
		start := fmt.Sprintf(":t - to_microseconds(%d)", int64(float64(f.hours)*3600e6*(1+shift)))
		if f.hours == 0 {
			start = "TIMESTAMP '1970-01-01'"
		}
		queries = append(queries, fmt.Sprintf(`SELECT key, (SELECT %s FROM tx WHERE %s = key AND ts > %s AND ts <= :t)
			FROM (SELECT DISTINCT %[2]s AS key FROM tx WHERE key IS NOT NULL)`, f.sql, f.entity, start))
	}
	values := map[string][]string{}
	for _, row := range c.duck(c.t, strings.ReplaceAll(strings.Join(queries, " UNION ALL "), ":t", "TIMESTAMP '"+at+"'")) {
		values[row[0]] = append(values[row[0]], row[1])
	}
	return values
}

func (c *sqlCluster) compareFeatures(entity, at string) {
	t := c.t
	end, err := time.Parse(time.DateTime, at)
	must(t, err)
	conn, err := client.Dial(c.address(2, 0))
	must(t, err)
	defer conn.Close()
	features := slices.DeleteFunc(slices.Clone(oracleFeatures), func(f oracleFeature) bool { return f.entity != entity })
	sizes := c.duck(t, fmt.Sprintf("SELECT %s, count(*) FROM tx WHERE %[1]s IS NOT NULL GROUP BY 1", entity))
	rows := map[string]*appv1.FeatureRow{}
	for chunk := range slices.Chunk(sizes, 200) {
		req := &appv1.GetFeaturesRequest{App: "shop", Entity: entity, At: timestamppb.New(end)}
		for _, row := range chunk {
			req.Keys = append(req.Keys, row[0])
		}
		res, err := appv1.NewAppServiceClient(conn).GetFeatures(t.Context(), req)
		must(t, err)
		for i, key := range req.Keys {
			rows[key] = res.Rows[i]
		}
	}
	exact, approximate, worst := 0, 0, 0.0
	for i, f := range features {
		want := c.oracle(f, at, 0)
		var nearby map[string][]string
		for _, size := range sizes {
			key, row := size[0], rows[size[0]]
			got, estimated := cellOf(plan.FromProto(row.Values[i])), slices.Contains(row.Approximate, uint32(i))
			if events, _ := strconv.Atoi(size[1]); len(row.Incomplete) > 0 || estimated && events <= 1024 {
				t.Fatalf("%s %s with %d events is not exact: %v", entity, key, events, row)
			}
			if !estimated {
				if exact++; !sameCell(got, want[key][0]) {
					t.Fatalf("%s.%s of %s at %s is %s; DuckDB has %s", entity, f.name, key, at, got, want[key][0])
				}
				continue
			}
			if nearby == nil {
				nearby = c.oracle(f, at, -1.0/32, -1.0/64, 0, 1.0/64, 1.0/32)
			}
			if approximate++; !withinError(f, got, nearby[key]) {
				t.Fatalf("%s.%s of %s at %s is about %s; DuckDB has %v", entity, f.name, key, at, got, nearby[key])
			} else if x := numberOf(want[key][0]); x != 0 {
				worst = max(worst, math.Abs(numberOf(got)/x-1))
			}
		}
	}
	t.Logf("%s at %s: %d values are exact; %d are estimates, off by at most %.2f%%",
		entity, at, exact, approximate, 100*worst)
}

func cellOf(value any) string {
	switch v := value.(type) {
	case nil:
		return ""
	case time.Time:
		return v.Format("2006-01-02 15:04:05.999999")
	}
	return fmt.Sprint(value)
}

func numberOf(cell string) float64 {
	x, _ := strconv.ParseFloat(cell, 64)
	return x
}

// withinError compares an estimate with the values for the windows that it may stand for.
func withinError(f oracleFeature, got string, nearby []string) bool {
	aggregate, _, _ := strings.Cut(f.yaml, ":")
	if aggregate == "top" {
		return slices.Contains(nearby, got)
	}
	// A mean or deviation between two of those windows may lie a little outside both.
	tolerance := map[string]float64{"distinct": 0.15, "quantile": 0.01, "avg": 0.01, "stddev": 0.01}[aggregate] + 1e-9
	x := numberOf(got)
	return slices.ContainsFunc(nearby, func(v string) bool { return numberOf(v)*(1-tolerance) <= x }) &&
		slices.ContainsFunc(nearby, func(v string) bool { return numberOf(v)*(1+tolerance) >= x })
}
