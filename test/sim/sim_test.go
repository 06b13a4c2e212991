package sim

import (
	"context"
	_ "embed"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/samples/probe"
	"github.com/granary-dev/granary/loadtest/workload"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/verify"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

// usualSeeds is how many seeds a plain run of the tests has.
const usualSeeds = 22

var (
	seeds    = flag.Int("seeds", 0, "how many seeds to run")
	seed     = flag.Uint64("seed", 0, "the first seed; by default one that belongs to the commit")
	nodes    = flag.Int("nodes", 1, "how many nodes TestSeeds runs; 3 to 5 at once: 35")
	clients  = flag.Int("clients", 0, "how many clients; 0: as usual")
	virtual  = flag.Duration("virtual", 0, "how long faults happen, in virtual time; 0: as usual")
	reader   = flag.Bool("verify", true, "let the independent reader look at each data folder")
	timeline = flag.Int("timeline", 60, "how many lines of the timeline a failure shows")
)

func TestMain(m *testing.M) {
	flag.Parse()
	if *seeds == 0 {
		*seeds = usualSeeds
	}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400) // little stays behind a seed, so that memory costs less than looking for it
	}
	os.Exit(m.Run())
}

// seedOfCommit is the same for all runs of one commit, so that what is red stays red, and another one for each commit.
func seedOfCommit() uint64 {
	out, err := exec.Command("git", "rev-parse", "HEAD").Output()
	if err != nil {
		return 1
	}
	return xxhash.Sum64(out) >> 24
}

// binaries are catalogs with the versions 1 to 4 of the kind probe, each with those before it. They do the same: what is tried
// is that a raise loses nothing and shows nowhere.
func binaries() []*grains.Catalog { return versionsOf(probe.Kind) }

func versionsOf(kind grains.Kind[*probev1.Probe]) (all []*grains.Catalog) {
	for version := uint32(1); version <= 4; version++ {
		k := kind
		k.Version = version
		for v := uint32(1); v < version; v++ {
			k.Earlier = append(k.Earlier, grains.Logic[*probev1.Probe]{Version: v, Handlers: k.Handlers})
		}
		c, err := grains.NewCatalog(append(NoteKinds(), k.MustDefine())...)
		if err != nil {
			panic(err)
		}
		all = append(all, c)
	}
	return all
}

// readByOthers is the independent reader.
func readByOthers(disk *Disk, dir string) error {
	return verifyDisk(withMessaging(binaries()[3]), disk, dir)
}

func verifyDisk(catalog *grains.Catalog, disk *Disk, dir string) error {
	r, err := verify.Run(context.Background(), verify.Options{Dir: dir, FS: disk, Catalog: catalog,
		Archive: archive.NewDir(disk, ArchiveDir)})
	if err != nil {
		return err
	}
	if len(r.Findings) > 0 {
		return fmt.Errorf("%d findings: %v", r.Total, r.Findings[0])
	}
	// A replica may stop between two rewrites of one pass.
	if delete(r.Unrun, "earlier records were removed and no snapshot has followed yet"); len(r.Unrun) > 0 {
		return fmt.Errorf("%d grains cannot be checked: %v", r.UnrunGrains, r.Unrun)
	}
	return nil
}

//go:embed testdata/seeds.txt
var failed string

// run is what a seed means: it gives the same run only with as many nodes.
type run struct {
	seed  uint64
	nodes int
}

func (r run) String() string { return fmt.Sprintf("%d of %d", r.seed, r.nodes) }

// runs are the seeds of this run of the tests: those that once failed, if none was asked for, and the fresh ones.
func runs(t *testing.T) (all []run) {
	t.Helper()
	if *seed == 0 {
		for line := range strings.Lines(failed) {
			if strings.HasPrefix(line, "#") {
				continue
			}
			var r run
			if _, err := fmt.Sscan(line, &r.seed, &r.nodes); err != nil {
				t.Fatalf("testdata/seeds.txt: %q: %v", line, err)
			}
			all = append(all, r)
		}
	}
	return append(all, fresh(*seeds, *nodes)...)
}

// fresh are so many seeds from that on which was asked for, or that belongs to the commit. nodes 35 draws 3 to 5 of them from the
// seed.
func fresh(n, nodes int) (all []run) {
	first := *seed
	if first == 0 {
		first = seedOfCommit()
	}
	for i := range uint64(n) {
		r := run{first + i, nodes}
		if nodes == several {
			r.nodes = 3
			if at := r.seed % 10; at < 4 { // five nodes are many to run
				r.nodes = 4 + int(at%2)
			}
		}
		all = append(all, r)
	}
	return all
}

// several asks for 3, 4 and 5 nodes.
const several = 35

// options of a run.
func options(r run) Options {
	o := Options{Seed: r.seed, Nodes: r.nodes, Virtual: *virtual, Clients: *clients, Catalog: binaries()[0], Raised: binaries()[1:], Timeline: *timeline}
	if r.seed%3 == 1 {
		kind := probe.Kind
		kind.RarelyUsed = true
		catalogs := versionsOf(kind)
		o.Catalog, o.Raised = catalogs[0], catalogs[1:]
	}
	if *reader {
		o.Verify = readByOthers
	}
	return o
}

// again is how to run a seed again.
func again(test string, r run) string {
	command := fmt.Sprintf("go test ./test/sim -run %s -seeds 1 -seed %d -nodes %d", test, r.seed, r.nodes)
	if *virtual != 0 {
		command += fmt.Sprintf(" -virtual %v", *virtual)
	}
	if *clients != 0 {
		command += fmt.Sprintf(" -clients %d", *clients)
	}
	return command
}

// TestSeveralNodes runs worlds of three to five nodes, the first of them twice: a seed gives the same run with several nodes too.
func TestSeveralNodes(t *testing.T) {
	operations, changes, images := 0, 0, 0
	all := fresh(max(1, min(*seeds, usualSeeds/2)), several)
	for i, s := range all {
		o := options(s)
		r := Run(t, o)
		if err := r.Problem(again("TestSeeds", s)); err != nil {
			t.Fatal(err)
		}
		if lacks := r.Little(); lacks != "" {
			t.Errorf("seed %v proves little, without %s", s, lacks)
		}
		if i == 0 {
			if again := Run(t, o); again.Hash != r.Hash {
				t.Errorf("seed %v: two runs of it differ", s)
			}
		}
		operations, changes, images = operations+r.OK, changes+r.LeaderChanges, images+r.Images
	}
	t.Logf("%d seeds from %d: %d operations, %d changes of leaders, %d images", len(all), all[0].seed, operations, changes, images)
}

// TestDamagedTables lets bits flip in tables: what is read there is named and never served, and nothing is lost once the
// file is brought back. These runs are not the same twice; it is their outcome that counts.
func TestDamagedTables(t *testing.T) {
	found, flipped := 0, 0
	all := runs(t)
	all = all[:min(len(all), max(1, usualSeeds/7))]
	for _, s := range all {
		if s.nodes > 1 {
			continue // how a replica with a damaged table is rebuilt is for the tests of the node
		}
		o := options(s)
		o.Verify, o.Tables = readByOthers, true
		r := Run(t, o)
		if err := r.Problem(again("TestDamagedTables", s)); err != nil {
			t.Fatal(err)
		}
		found, flipped = found+r.Faults["flipped bit found"], flipped+r.Faults["bit flipped"]
	}
	if t.Logf("%d bits flipped, %d of them were read", flipped, found); len(all) >= 20 && found == 0 {
		t.Error("nobody ever read a table")
	}
}

// TestSeeds runs seeds and lets the judges speak.
func TestSeeds(t *testing.T) {
	faults := map[string]int{}
	var totals workload.Totals
	var crashes, changes, images, rivals, violations int
	var segments, deletions, expired int
	var went time.Duration
	all := runs(t)
	for _, s := range all {
		t.Run(fmt.Sprint(s.seed), func(t *testing.T) {
			start := time.Now()
			r := Run(t, options(s))
			hashes[s] = r.Hash
			violations += len(r.Violations)
			if err := r.Problem(again("TestSeeds", s)); err != nil {
				t.Fatal(err)
			}
			segments, deletions, expired = segments+r.Segments, deletions+r.Deletions, expired+r.ExpiredReads
			for fault, n := range r.Faults {
				faults[fault] += n
			}
			totals.OK, totals.Failed, totals.Unknown, totals.Contended = totals.OK+r.OK, totals.Failed+r.Failed, totals.Unknown+r.Unknown, totals.Contended+r.Contended
			crashes, changes, images, rivals, went = crashes+r.Crashes, changes+r.LeaderChanges, images+r.Images, rivals+r.Rivals, went+r.Virtual
			if lacks := r.Little(); lacks != "" && *virtual == 0 {
				t.Errorf("seed %v proves little, without %s: %+v, %d crashes, faults %v", s, lacks, r.Totals, r.Crashes, r.Faults)
			}
			if testing.Verbose() {
				t.Logf("seed %v nodes: %+v, %d duplicates, %d crashes, %d changes of leaders, %d images, %v, hash %016x, %v virtual in %v", s, r.Totals, r.Duplicates, r.Crashes, r.LeaderChanges, r.Images, r.Faults, r.Hash, r.Virtual, time.Since(start))
			}
		})
	}
	t.Logf("%d seeds from %d, %.1f virtual hours: %d operations judged %+v, %d crashes, %d changes of leaders, %d with two of them, %d images, faults %v, violations %d", len(all), all[len(all)-1].seed+1-uint64(*seeds),
		went.Hours(), totals.OK+totals.Failed+totals.Unknown, totals, crashes, changes, rivals, images, faults, violations)
	t.Logf("%d segments, %d deletions, %d reads of expired history", segments, deletions, expired)
}

// hashes of the seeds that TestSeeds ran in this process.
var hashes = map[run]uint64{}

// TestSameSeedSameRun: a seed gives the same run twice, to the last byte of its trace. The first of the two is that of
// TestSeeds, if it ran.
func TestSameSeedSameRun(t *testing.T) {
	all := runs(t)
	for _, s := range all[:min(len(all), usualSeeds/4)] {
		o := options(s)
		o.Timeline, o.Verify = 1<<20, nil
		r := Run(t, o)
		first, ran := hashes[s]
		if ran && first == r.Hash {
			continue
		}
		other := Run(t, o)
		if !ran && other.Hash == r.Hash {
			continue
		}
		t.Errorf("seed %v: two runs of it differ: %s", s, firstDifference(r.Timeline, other.Timeline))
	}
}

func firstDifference(a, b []string) string {
	i := 0
	for i < min(len(a), len(b)) && a[i] == b[i] {
		i++
	}
	around := func(lines []string) string { return strings.Join(lines[max(i-3, 0):min(i+2, len(lines))], "\n") }
	return fmt.Sprintf("around line %d:\n%s\nand then:\n%s", i, around(a), around(b))
}
