package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/persistence/archive/location"
	"github.com/granary-dev/granary/persistence/verify"
)

// verifyFunc checks a data directory, as [verify.Run] does.
type verifyFunc = func(context.Context, verify.Options) (*verify.Report, error)

func verifyCommand(a *cli.App, check verifyFunc) *cobra.Command {
	var dir, archiveURL string
	cmd := &cobra.Command{
		Use:   "verify --data-dir DIR",
		Short: "Check a data directory for corruption",
		Long: `Checks a stopped node's data directory with an independent, read-only reader. It verifies checksums,
log continuity, terms and fencing, replays every turn against the journal and snapshots, and checks that sends
arrived once and that derived keys match the log. Exits 1 if it finds a problem.

Sealed history is checked too. If the node uses a shared archive, pass the same --archive. Where history has
expired, replay starts at each grain's base snapshot.

JSON output: dir, nodeId, shards, files, bytes, entries, emptyEntries, changes, voidEntries, records (by type),
grains, turns, unrun (by reason), unrunGrains, snapshots, sendsMatched, sendsPending, sendsUnchecked, shardsAbsent
(held by other nodes), keys, segments, segmentBytes, seconds, findings (shard, index, ordinal, key, file, what),
findingsTotal.`,
		Example: "  granary verify --data-dir ./data",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if dir == "" {
				return cli.Usage(cmd, "%s requires --data-dir DIR", cmd.CommandPath())
			}
			o := verify.Options{Dir: dir, Catalog: a.Catalog}
			if archiveURL != "" {
				var err error
				if o.Archive, err = location.Open(archiveURL); err != nil {
					return cli.Usage(cmd, "--archive: %v", err)
				}
			}
			return verifyDir(cmd.Context(), a, check, o)
		},
	}
	cmd.Flags().StringVar(&dir, "data-dir", "", "data `directory` to check")
	cmd.Flags().StringVar(&archiveURL, "archive", "", "`URL` of the node's shared archive")
	_ = cmd.MarkFlagDirname("data-dir")
	return cmd
}

func verifyDir(ctx context.Context, a *cli.App, check verifyFunc, o verify.Options) error {
	dir, live := o.Dir, a.NewLiveLine()
	o.Progress = func(p verify.Progress) {
		text := fmt.Sprintf("%s %d of %d, %s entries", p.Stage, p.Done, p.Of, cli.Count(p.Entries))
		if p.Findings > 0 {
			text += ", " + cli.Plural(p.Findings, "finding")
		}
		live.Show(text)
	}
	report, err := check(ctx, o)
	live.Clear()
	if errors.Is(err, verify.ErrArchive) {
		return cli.Fail("pass the node's archive to --archive, with the same credentials", "verify: %w", err)
	}
	if err != nil {
		return cli.Fail("pass the data directory of a stopped node to --data-dir", "verify: %w", err)
	}
	if err := showVerified(a, report); err != nil {
		return err
	}
	if report.OtherLogic() {
		return cli.Fail("if a handler changed, give its kind a new version and verify again; "+
			"a renamed message needs Aliases; granary grain repair KIND/KEY repairs one grain; "+
			"if no handler changed, back up the directory first",
			"verify: %s: replay differs from the journal in %s: a handler changed or is not deterministic",
			cli.Plural(report.Total, "finding"), dir)
	}
	if report.BadSegments > 0 && report.BadSegments == report.Total {
		return cli.Fail("grain states are intact; a cluster member copies local segments from its peers when it starts; "+
			"otherwise restore the named files from a backup",
			"verify: %s: %s missing or corrupt", dir, cli.Plural(report.Total, "segment"))
	}
	if !report.OK() {
		return cli.Fail("back up the directory and do not start a node on it; see docs/operations/recovery.md",
			"verify: %s is corrupt: %s", dir, cli.Plural(report.Total, "finding"))
	}
	return nil
}

// verifiedJSON is the form of a report under -o json.
type verifiedJSON struct {
	Dir           string            `json:"dir"`
	NodeID        uint64            `json:"nodeId"`
	Shards        uint64            `json:"shards"`
	Files         uint64            `json:"files"`
	Bytes         uint64            `json:"bytes"`
	Entries       uint64            `json:"entries"`
	EmptyEntries  uint64            `json:"emptyEntries"`
	Changes       uint64            `json:"changes"`
	VoidEntries   uint64            `json:"voidEntries"`
	Records       map[string]uint64 `json:"records"`
	Grains        uint64            `json:"grains"`
	Turns         uint64            `json:"turns"`
	Unrun         map[string]uint64 `json:"unrun"`
	UnrunGrains   uint64            `json:"unrunGrains"`
	Snapshots     uint64            `json:"snapshots"`
	SendsMatched  uint64            `json:"sendsMatched"`
	SendsPending  uint64            `json:"sendsPending"`
	Unchecked     uint64            `json:"sendsUnchecked"`
	Absent        uint64            `json:"shardsAbsent"`
	Keys          uint64            `json:"keys"`
	Segments      uint64            `json:"segments"`
	SegmentBytes  uint64            `json:"segmentBytes"`
	Seconds       float64           `json:"seconds"`
	Findings      []findingJSON     `json:"findings"`
	FindingsTotal uint64            `json:"findingsTotal"`
}

type findingJSON struct {
	Shard   uint64 `json:"shard,omitempty"`
	Index   uint64 `json:"index,omitempty"`
	Ordinal *int   `json:"ordinal,omitempty"`
	Key     string `json:"key,omitempty"`
	File    string `json:"file,omitempty"`
	What    string `json:"what"`
}

func verifiedOf(r *verify.Report) verifiedJSON {
	out := verifiedJSON{
		Dir: r.Dir, NodeID: r.NodeID, Shards: r.Shards, Files: r.Files, Bytes: r.Bytes, Entries: r.Entries,
		EmptyEntries: r.Empty, Changes: r.Changes, VoidEntries: r.Void, Records: r.Records, Grains: r.Grains, Turns: r.Turns,
		Unrun: r.Unrun, UnrunGrains: r.UnrunGrains, Snapshots: r.Snapshots, SendsMatched: r.SendsMatched,
		SendsPending: r.SendsPending, Unchecked: r.SendsUnchecked, Absent: r.Absent, Keys: r.Keys,
		Seconds: r.Seconds, Findings: []findingJSON{}, FindingsTotal: r.Total,
		Segments: r.Segments, SegmentBytes: r.SegmentBytes,
	}
	for _, f := range r.Findings {
		finding := findingJSON{Shard: f.Shard, Index: f.Index, Key: f.Key, File: f.File, What: f.What}
		if f.Ordinal != verify.None {
			finding.Ordinal = &f.Ordinal
		}
		out.Findings = append(out.Findings, finding)
	}
	return out
}

func showVerified(a *cli.App, r *verify.Report) error {
	if a.JSON() {
		return a.PrintJSON(verifiedOf(r))
	}
	for _, f := range r.Findings {
		fmt.Fprintf(a.Out, "%s %s\n", a.Screen.Out.Red("problem:"), cli.Plain(f.String()))
	}
	if more := r.Total - uint64(len(r.Findings)); more > 0 {
		fmt.Fprintf(a.Out, "… and %s\n", cli.Plural(more, "more finding"))
	}
	verdict := a.Screen.Out.Green("intact")
	switch {
	case r.OtherLogic():
		verdict = a.Screen.Out.Red("intact, but replay differs from the journal")
	case !r.OK():
		verdict = a.Screen.Out.Red("corrupt")
	}
	shards := cli.Plural(r.Shards, "shard")
	if r.Absent > 0 {
		shards = fmt.Sprintf("%s of %s; the rest are on other nodes", cli.Count(r.Shards-r.Absent), shards)
	}
	figures := []cli.Figure{
		{"directory", r.Dir + " is " + verdict},
		{"log", fmt.Sprintf("%s entries (%s no-op, %s fenced) in %s",
			cli.Count(r.Entries), cli.Count(r.Empty), cli.Count(r.Void), shards)},
		{"records", breakdown(r.Records)},
		{"turns", fmt.Sprintf("%s replayed in %s, with %s", cli.Count(r.Turns), cli.Plural(r.Grains, "grain"),
			cli.Plural(r.Snapshots, "snapshot"))},
	}
	if r.Segments > 0 {
		figures = append(figures,
			cli.Figure{"sealed", fmt.Sprintf("%s, %s MiB", cli.Plural(r.Segments, "segment"), cli.Count(r.SegmentBytes>>20))})
	}
	if len(r.Unrun) > 0 {
		figures = append(figures, cli.Figure{"not replayed",
			breakdown(r.Unrun) + "; cannot check " + cli.Plural(r.UnrunGrains, "grain") + " from the beginning"})
	}
	sends := fmt.Sprintf("%s delivered, %s pending", cli.Count(r.SendsMatched), cli.Count(r.SendsPending))
	if r.SendsUnchecked > 0 {
		sends += fmt.Sprintf("; %s not checked because the other side is on another node or was removed",
			cli.Count(r.SendsUnchecked))
	}
	figures = append(figures,
		cli.Figure{"sends", sends},
		cli.Figure{"derived", cli.Plural(r.Keys, "key") + " compared"},
		cli.Figure{"files", fmt.Sprintf("%s, %s MiB", cli.Plural(r.Files, "file"), cli.Count(r.Bytes>>20))},
		cli.Figure{"took", time.Duration(r.Seconds * float64(time.Second)).Round(time.Millisecond).String()},
	)
	return a.PrintFigures(figures...)
}

// breakdown is a sum and what it is made of: "12 (10 input, 2 void)".
func breakdown(by map[string]uint64) string {
	sum := uint64(0)
	for _, n := range by {
		sum += n
	}
	return cli.Count(sum) + cli.Listed(by)
}
