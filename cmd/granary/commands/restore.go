package commands

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/internal/archive/location"
	"github.com/granary-dev/granary/internal/backup"
)

func (a *app) restoreCommand() *cobra.Command {
	var o backup.RestoreOptions
	var at, shared string
	cmd := &cobra.Command{
		Use:   "restore URL --data-dir DIR",
		Short: "Create a data directory from a backup",
		Long: `Restores the newest backup, or an earlier moment, into an empty directory. A node started on it forms a new
cluster, which empty nodes can join. Every send between grains takes effect exactly once. The new cluster needs
neither the backup nor the old cluster's archive. If the command is interrupted, run it again.

JSON output: dir, backup, shards, lastRecord.`,
		Example: `  granary restore s3://backups/prod --data-dir ./data
  granary restore s3://backups/prod --data-dir ./data --at 2026-03-01T12:00:00Z`,
		Args: namedArguments("URL"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if o.Dir == "" {
				return usageFailure(cmd, "%s requires --data-dir DIR", cmd.CommandPath())
			}
			for _, name := range []string{"backup", "at"} { // an unset shell variable must not select the newest state
				if f := cmd.Flag(name); f.Changed && f.Value.String() == "" {
					return usageFailure(cmd, "--%s is empty; omit it to restore the newest backup", name)
				}
			}
			if o.At, err = timeFlag(cmd, "at", at); err != nil {
				return err
			}
			o.Now = time.Now()
			if shared != "" {
				if o.Archive, err = location.Open(shared); err != nil {
					return usageFailure(cmd, "--archive: %w", err)
				}
			}
			r, err := inRepository(a, cmd, args[0], func(r *backup.Repository) (*backup.Restored, error) {
				return r.Restore(cmd.Context(), o)
			})
			if err != nil {
				return err
			}
			if r.LostSegments > 0 {
				fmt.Fprintf(a.Err, "warning: the backup lacks %s; granary storage status will name the remedy\n",
					several(r.LostSegments, "lost segment"))
			}
			if a.format == formatJSON {
				return a.printJSON(r)
			}
			_, err = fmt.Fprintf(a.Out, "restored %s from backup %s; last record: %s\nnext: start a node on %s\n",
				several(r.Shards, "shard"), r.Backup, lastRecordText(r.LastRecord), plain(r.Dir))
			return err
		},
	}
	cmd.Flags().StringVar(&o.Dir, "data-dir", "", "new or empty `directory` to restore into")
	cmd.Flags().StringVar(&o.Backup, "backup", "", "`id` of the backup; default: the newest, or the first after --at")
	cmd.Flags().StringVar(&at, "at", "", "restore the records up to this journal `time` (UTC), or an age such as 2h")
	cmd.Flags().StringVar(&shared, "archive", "", "put segments in the shared archive at this `URL` instead of DIR")
	_ = cmd.MarkFlagDirname("data-dir")
	return cmd
}

func lastRecordText(t time.Time) string {
	if t.IsZero() {
		return "none"
	}
	return t.Format(tableTime)
}
