package backup

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/node/backup"
	"github.com/granary-dev/granary/persistence/archive/location"
)

func restoreCommand(a *cli.App) *cobra.Command {
	var o backup.RestoreOptions
	var at, shared string
	cmd := &cobra.Command{
		Use:   "restore URL --data-dir DIR",
		Short: "Create a data directory from a backup",
		Long: `Restores the newest backup, or an earlier moment, into an empty directory. A node started on it forms a new
cluster, which empty nodes can join. Every send between grains takes effect exactly once. The new cluster needs
neither the backup nor the old cluster's archive. If the command is interrupted, run it again.

Keys and certificates that a later backup in URL shows as revoked stay revoked. Keys and grains that it shows as
deleted are listed, and the node deletes them again before it serves. To undo a mistaken deletion, pass its name from
that list to --keep. Removed apps return.

JSON output: dir, backup, shards, lastRecord, lostSegments, revokedKeys, revokedCertificates, erasures and kept (grain,
withOwners), returnedApps, skippedErased, stillErased, unchecked.`,
		Example: `  granary restore s3://backups/prod --data-dir ./data
  granary restore s3://backups/prod --data-dir ./data --at 2026-03-01T12:00:00Z
  granary restore s3://backups/prod --data-dir ./data --at 2h --keep granary.entity/shop/card/ada`,
		Args: cli.NamedArgs("URL"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if o.Dir == "" {
				return cli.Usage(cmd, "%s requires --data-dir DIR", cmd.CommandPath())
			}
			for _, name := range []string{"backup", "at"} { // an unset shell variable must not select the newest state
				if f := cmd.Flag(name); f.Changed && f.Value.String() == "" {
					return cli.Usage(cmd, "--%s is empty; omit it to restore the newest backup", name)
				}
			}
			o.At, err = cli.TimeFlag(cmd, "at", at)
			if err != nil {
				return err
			}
			o.Now = time.Now()
			if shared != "" {
				o.Archive, err = location.Open(shared)
				if err != nil {
					return cli.Usage(cmd, "--archive: %w", err)
				}
			}
			r, err := inRepository(a, cmd, args[0], func(r *backup.Repository) (*backup.Restored, error) {
				return r.Restore(cmd.Context(), o)
			})
			if err != nil {
				return err
			}
			return showRestored(a, r)
		},
	}
	cmd.Flags().StringVar(&o.Dir, "data-dir", "", "new or empty `directory` to restore into")
	cmd.Flags().StringVar(&o.Backup, "backup", "", "`id` of the backup; default: the newest, or the first after --at")
	cmd.Flags().StringVar(&at, "at", "", "restore the records up to this journal `time` (UTC), or an age such as 2h")
	cmd.Flags().StringVar(&shared, "archive", "", "put segments in the shared archive at this `URL` instead of DIR")
	cmd.Flags().StringArrayVar(&o.Keep, "keep", nil,
		"do not repeat the later deletion of the grain with this `name`; a final * matches any rest; repeatable")
	_ = cmd.MarkFlagDirname("data-dir")
	return cmd
}

func showRestored(a *cli.App, r *backup.Restored) error {
	if r.LostSegments > 0 {
		fmt.Fprintf(a.Err, "warning: the backup lacks %s; granary storage status will name the remedy\n",
			cli.Plural(r.LostSegments, "lost segment"))
	}
	for _, cause := range r.Unchecked {
		fmt.Fprintf(a.Err, "warning: later revocations and deletions may be missing: %s\n", cli.Plain(cause))
	}
	if r.SkippedErased {
		fmt.Fprintf(a.Err, "warning: grains that were erased before backup %s stay deleted, even if they existed at the "+
			"restored moment, unless a pending send creates them anew; only earlier backups have their state%s\n",
			r.Backup, listText(r.StillErased))
		fmt.Fprintln(a.Err, "other entities may still show an erased entity's values; granary app rebuild removes them")
	}
	text := fmt.Sprintf("restored %s from backup %s; last record: %s\n", cli.Plural(r.Shards, "shard"), r.Backup,
		lastRecordText(r.LastRecord))
	if n := len(r.RevokedKeys); n > 0 {
		text += fmt.Sprintf("kept the later revocation of %s%s\n", cli.Plural(n, "key"), listText(r.RevokedKeys))
	}
	if n := len(r.RevokedCertificates); n > 0 {
		text += fmt.Sprintf("kept the later revocation of %s%s\n", cli.Plural(n, "certificate"),
			listText(r.RevokedCertificates))
	}
	if n := len(r.ReturnedApps); n > 0 {
		text += fmt.Sprintf("undid the removal of %s%s\n", cli.Plural(n, "app"), listText(r.ReturnedApps))
	}
	if n := len(r.Kept); n > 0 {
		text += fmt.Sprintf("undid %s%s\n", cli.Plural(n, "later deletion"), listText(r.Kept))
	}
	next := "start a node on " + cli.Plain(r.Dir)
	if n := len(r.Erasures); n > 0 {
		text += fmt.Sprintf("the node will repeat %s before it serves%s\n", cli.Plural(n, "later deletion"),
			listText(r.Erasures))
		next += "; if a deletion was a mistake, restore again with --keep and its name"
	}
	return a.Result(r, text+"next: "+next)
}

// maxListed items of a list are shown as text.
const maxListed = 20

// listText continues a sentence with one line for each item.
func listText[T any](items []T) (text string) {
	if len(items) == 0 {
		return ""
	}
	for _, item := range items[:min(len(items), maxListed)] {
		text += "\n  " + cli.Plain(fmt.Sprint(item))
	}
	if len(items) > maxListed {
		text += fmt.Sprintf("\n  and %s more", cli.Count(len(items)-maxListed))
	}
	return ":" + text
}

func lastRecordText(t time.Time) string {
	if t.IsZero() {
		return "none"
	}
	return t.Format(cli.TableTime)
}
