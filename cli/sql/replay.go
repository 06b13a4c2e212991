package sql

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/fraudclient"
	"github.com/granary-dev/granary/cli/replay"
	"github.com/granary-dev/granary/grains/account/fraud"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/runtime/rerun"
	"github.com/granary-dev/granary/internal/rpcretry"
	"github.com/granary-dev/granary/node/backup"
	"github.com/granary-dev/granary/persistence/archive/location"
)

const maxReplayExamples = 1000

// replayFlags are the flags of `granary replay`.
type replayFlags struct {
	cli.Target
	replay.Options
	archive, repository, backup, policy string
	exitCode                            bool
}

func replayCommand(a *cli.App) *cobra.Command {
	f := &replayFlags{}
	cmd := &cobra.Command{
		Use:   "replay [KIND]",
		Short: "Preview what new logic or a fraud policy would change",
		Long: `Runs a kind's whole history under the newest version in this binary, and reports which states, rejections,
replies, stream messages, sends and reminders would differ. Nothing is written and no effect happens. Incoming sends
and reminders are replayed as recorded, and deleted grains are left out.

History comes from the cluster at --target, from a backup, or from a shared archive, which has only the sealed part.
With --policy, the recorded fraud decisions are made again under that policy, and KIND may be omitted.

Exits with 1 if the new logic fails on an event, or if history has expired or is missing.

JSON output: kind, version, part, source, seconds, grains, events, skippedEvents, differingEvents, failedGrains,
incompleteGrains, unverifiedStates, expiredMessages, differences (category, name, added, removed, changed), backtest,
expiredShards, sealedOnly, examples. The counts of all parts add up to those of the whole.`,
		Example: `  granary replay account
  granary replay account --archive s3://granary/prod --part 2/8 -o json
  granary replay --policy policy.yaml`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 && cmd.Flags().Changed("policy") {
				return nil
			}
			return cli.NamedArgs("KIND")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.check(cmd); err != nil {
				return err
			}
			if err := chooseLogic(a, cmd, f, args); err != nil {
				return err
			}
			return runReplay(a, cmd, f)
		},
	}
	f.AddTo(cmd)
	flags := cmd.Flags()
	flags.StringVar(&f.archive, "archive", "", "read the shared archive at this `URL` instead of a cluster")
	flags.StringVar(&f.repository, "from-backup", "", "read a backup at this `URL` instead of a cluster")
	flags.StringVar(&f.backup, "backup", "", "`id` of that backup; default: the newest")
	flags.StringVar(&f.policy, "policy", "", "backtest the fraud policy in this `file`, or - for standard input")
	flags.Func("part", "replay only the Ith of N shares of the grains, as `I/N`", func(text string) (err error) {
		f.Part, err = replay.ParsePart(text)
		return err
	})
	flags.IntVar(&f.Examples, "examples", 3, "`number` of examples for each category")
	flags.IntVar(&f.Parallel, "parallel", 0, "`number` of shards in memory at a time; default: one for each CPU")
	f.TurnLimit = rerun.DefaultTurnLimit
	flags.Var((*cli.PositiveDuration)(&f.TurnLimit), "turn-limit", "time after which a handler counts as hanging")
	flags.BoolVar(&f.exitCode, "exit-code", false, "also exit with 1 if anything differs")
	return cmd
}

func (f *replayFlags) check(cmd *cobra.Command) error {
	flags := cmd.Flags()
	for _, name := range []string{"archive", "from-backup", "backup", "policy"} {
		if flags.Changed(name) && flags.Lookup(name).Value.String() == "" {
			return cli.Usage(cmd, "--%s is empty", name)
		}
	}
	offline := f.archive != "" || f.repository != ""
	switch {
	case f.archive != "" && f.repository != "", offline && flags.Changed("target"):
		return cli.Usage(cmd, "choose one of --target, --archive and --from-backup")
	case f.backup != "" && f.repository == "":
		return cli.Usage(cmd, "--backup takes an id; give the location with --from-backup URL")
	case f.Examples < 0 || f.Examples > maxReplayExamples:
		return cli.Usage(cmd, "--examples must be from 0 to %s", cli.Count(maxReplayExamples))
	case flags.Changed("parallel") && f.Parallel < 1:
		return cli.Usage(cmd, "--parallel must be at least 1")
	}
	return nil
}

// chooseLogic sets the kind and the policy.
func chooseLogic(a *cli.App, cmd *cobra.Command, f *replayFlags, args []string) error {
	name := fraud.ScorerKind
	if f.policy == "" {
		name = args[0]
	} else {
		if len(args) > 0 && !slices.Contains([]string{"account", "merchant", name}, args[0]) {
			return cli.Usage(cmd, "a fraud policy does not apply to the kind %q; omit it", args[0])
		}
		policy, err := fraudclient.LoadPolicy(a, f.policy)
		if err != nil {
			return err
		}
		if f.Policy, err = fraud.CompletePolicy(policy); err != nil {
			return err
		}
	}
	if kind, _, _ := strings.Cut(name, "/"); kind == app.ActorKind {
		return cli.Fail("check a new script with granary app test", "replay: scripted actors cannot be replayed: their "+
			"history has the outcomes of calls, so no script would run and nothing would differ")
	}
	f.Catalog = a.Catalog
	if f.Kind, _ = a.Catalog.Kind(name); f.Kind != nil {
		return nil
	}
	var known []string
	for _, k := range a.Catalog.Kinds() {
		if !k.Reserved() {
			known = append(known, k.Name)
		}
	}
	return cli.Fail("run the command from the binary that has the new logic", "this binary has no kind %q; it has %s",
		name, strings.Join(known, ", "))
}

func runReplay(a *cli.App, cmd *cobra.Command, f *replayFlags) error {
	line, start, subject := a.NewLiveLine(), time.Now(), f.Kind.Name
	if f.Policy != nil {
		subject = "fraud decisions"
	}
	f.Progress = func(p replay.Progress) {
		line.Show(fmt.Sprintf("replaying %s: %.0f%%, %s", subject, 100*p.Done, cli.Plural(p.Events, "event")))
	}
	run := f.fromStore
	if f.archive == "" && f.repository == "" {
		run = f.fromCluster
	}
	report, source, err := run(cmd)
	line.Clear()
	if errors.As(err, new(*rerun.HangError)) {
		return cli.Fail("fix the handler, or raise --turn-limit", "replay: %w", err)
	}
	if err != nil {
		return err
	}
	if err := showReplay(a, report, source, time.Since(start)); err != nil {
		return err
	}
	switch {
	case report.FailedGrains > 0:
		return cli.Fail("fix the handler; a rebuild would fail for the same grains", "replay: version %d fails on %s",
			report.Version, cli.Plural(report.FailedGrains, "grain"))
	case report.Incomplete():
		return cli.Fail("replay a backup from before the expiry with --from-backup",
			"replay: the result is partial, because history has expired or is missing")
	case f.exitCode && report.Differs():
		return &cli.Failure{Exit: cli.ExitFailed, Problem: "replay: found differences", Reported: true}
	}
	return nil
}

func (f *replayFlags) fromCluster(cmd *cobra.Command) (_ *replay.Report, source string, _ error) {
	conn, err := f.Dial()
	if err != nil {
		return nil, "", err
	}
	defer conn.Close()
	cluster := replay.Cluster{Conn: conn, Timeout: f.Timeout}
	// A wrong target fails without retries.
	if _, err := cluster.Ranges(cmd.Context(), f.Kind.Name, replay.Hashes{}); conn.IsDown(err) {
		return nil, "", conn.Failure("replay", err)
	}
	cluster.RetryFor = 3 * f.Timeout
	report, err := replay.Run(cmd.Context(), cluster, f.Options)
	if _, refused := status.FromError(err); err == nil || !refused {
		return report, conn.Target, err
	}
	asked := "replay: ask every shard for the end of its journal"
	if shard, ok := errors.AsType[*replay.ShardError](err); ok {
		asked, err = fmt.Sprint("replay: read shard ", shard.Shard), shard.Err
	}
	refusal := conn.Failure(asked, err)
	if rpcretry.Allowed(status.Code(err)) {
		refusal.Next = "granary status shows unavailable shards; --archive and --from-backup need no cluster"
	}
	return nil, "", refusal
}

func (f *replayFlags) fromStore(cmd *cobra.Command) (_ *replay.Report, source string, _ error) {
	store, err := location.Open(f.archive + f.repository)
	if err != nil {
		return nil, "", cli.Usage(cmd, "%s: %w", cmd.CommandPath(), err)
	}
	var history replay.Source
	if source = store.String(); f.archive != "" {
		history, err = replay.OpenArchive(cmd.Context(), store)
	} else {
		b := replay.Backup{Repository: &backup.Repository{Store: store}}
		if b.Manifest, err = b.Repository.Find(cmd.Context(), f.backup); err == nil {
			history, source = b, "backup "+b.Manifest.ID
		}
	}
	if err != nil {
		return nil, "", err
	}
	report, err := replay.Run(cmd.Context(), history, f.Options)
	return report, source, err
}
