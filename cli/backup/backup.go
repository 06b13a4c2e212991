// Package backup holds the commands that back up, check and recover data.
package backup

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/internal/duration"
	"github.com/granary-dev/granary/node/backup"
	"github.com/granary-dev/granary/persistence/archive/location"
)

// Commands returns the top-level commands of this group.
func Commands(a *cli.App, check verifyFunc) []*cobra.Command {
	return []*cobra.Command{backupCommand(a), restoreCommand(a), recoverCommand(a), verifyCommand(a, check),
		salvageCommand(a)}
}

func backupCommand(a *cli.App) *cobra.Command {
	return cli.Group(&cobra.Command{
		Use:   "backup",
		Short: "Create, list, verify, prune and restore backups",
		Long: `A backup location is a path, file:///PATH or s3://BUCKET/PREFIX. These commands open it themselves, with the
AWS_ variables of their own environment; nodes need no access to it.`,
		Example: "  granary backup create /backups/prod\n  granary backup ls /backups/prod",
	}, backupCreateCommand(a), backupListCommand(a), backupVerifyCommand(a), backupPruneCommand(a), restoreCommand(a))
}

// inRepository runs an operation on a backup location and shows its progress.
func inRepository[T any](a *cli.App, cmd *cobra.Command, url string, run func(*backup.Repository) (T, error)) (T,
	error) {
	store, err := location.Open(url)
	if err != nil {
		return *new(T), cli.Usage(cmd, "%s: %w", cmd.CommandPath(), err)
	}
	line := a.NewLiveLine()
	defer line.Clear()
	return run(&backup.Repository{Store: store, Progress: func(p backup.Progress) {
		text := p.Stage
		if p.Total > 0 {
			text += fmt.Sprintf(": %s of %s", cli.Count(p.Done), cli.Count(p.Total))
		}
		if p.Bytes > 0 {
			text += ", " + cli.BytesText(uint64(p.Bytes))
		}
		line.Show(text)
	}})
}

type backupJSON struct {
	ID        string    `json:"id"`
	Time      time.Time `json:"time"`
	ClusterID string    `json:"clusterId"`
	Shards    int       `json:"shards"`
	Bytes     uint64    `json:"bytes"`
	Uploaded  uint64    `json:"uploadedBytes"`
	Lost      []string  `json:"lostSegments,omitempty"`
}

func backupOf(m *backup.Manifest) backupJSON {
	return backupJSON{m.ID, m.Time, m.ClusterID, len(m.Shards), uint64(m.Size()), uint64(m.Uploaded), m.Lost()}
}

func backupCreateCommand(a *cli.App) *cobra.Command {
	var t cli.Target
	var full, allowLost bool
	cmd := &cobra.Command{
		Use:   "create URL",
		Short: "Back up a running cluster",
		Long: `Copies every shard's state and history while the cluster serves. The backup has all events acknowledged
before the command started, and is consistent across shards. Only objects that the location lacks are uploaded, so
repeating the command also resumes an interrupted backup. With TLS it needs the admin role.

JSON output: id, time, clusterId, shards, bytes, uploadedBytes, lostSegments.`,
		Example: "  granary backup create s3://backups/prod",
		Args:    cli.NamedArgs("URL"),
		RunE: func(cmd *cobra.Command, args []string) error {
			m, err := inRepository(a, cmd, args[0], func(r *backup.Repository) (*backup.Manifest, error) {
				return createBackup(cmd.Context(), a, &t, r, full, allowLost)
			})
			if err != nil {
				return err
			}
			warnIncomplete(a, m)
			b := backupOf(m)
			return a.Resultf(b, "created backup %s: %s, %s, %s uploaded", b.ID, cli.Plural(b.Shards, "shard"),
				cli.BytesText(b.Bytes), cli.BytesText(b.Uploaded))
		},
	}
	t.AddTo(cmd)
	cmd.Flags().BoolVar(&full, "full", false, "upload every object again, which replaces damaged ones")
	cmd.Flags().BoolVar(&allowLost, "allow-lost", false, "leave out lost segments instead of failing, and record them")
	return cmd
}

func warnIncomplete(a *cli.App, m *backup.Manifest) {
	if lost := m.Lost(); len(lost) > 0 {
		fmt.Fprintf(a.Err, "warning: backup %s lacks %s: %s\n", m.ID, cli.Plural(len(lost), "lost segment"),
			cli.Plain(strings.Join(lost, ", ")))
	}
}

func createBackup(ctx context.Context, a *cli.App, t *cli.Target, r *backup.Repository, full, allowLost bool,
) (*backup.Manifest, error) {
	conn, err := t.Dial()
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if _, err := cli.FetchStatus(ctx, conn.Call("backup create")); err != nil { // a wrong target fails without retries
		return nil, err
	}
	dial := func(address string) (backup.Conn, error) {
		return (&cli.Target{Addresses: []string{address}, Credentials: t.Credentials}).Dial()
	}
	source := backup.Cluster{Conn: conn, Dial: dial, Timeout: t.Timeout, RetryFor: 3 * t.Timeout, AllowLost: allowLost}
	m, err := r.Create(ctx, source, full)
	if err != nil {
		f := conn.Failure("backup create", err)
		if f.Reason == "SEGMENT_LOST" {
			f.Next = "granary storage status, or add --allow-lost to back up everything else"
		}
		return nil, f
	}
	err = source.Record(ctx, m)
	if err != nil {
		fmt.Fprintf(a.Err, "warning: the backup is complete, but status and metrics will not show it: %s\n",
			cli.Plain(status.Convert(err).Message()))
	}
	return m, nil
}

func backupListCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "ls URL",
		Short: "List backups",
		Long: `Lists complete backups, oldest first. SIZE includes the objects shared with other backups.

JSON output, one backup per line: id, time, clusterId, shards, bytes, uploadedBytes, lostSegments.`,
		Example: "  granary backup ls s3://backups/prod",
		Args:    cli.NamedArgs("URL"),
		RunE: func(cmd *cobra.Command, args []string) error {
			var damaged []*backup.Damage
			backups, err := inRepository(a, cmd, args[0], func(r *backup.Repository) (all []*backup.Manifest, err error) {
				all, damaged, err = r.List(cmd.Context())
				return all, err
			})
			if err == nil {
				err = showBackups(a, backups)
			}
			if err == nil && len(damaged) > 0 {
				return cli.Fail("granary backup verify names all damaged objects", "backup ls: %w", damaged[0])
			}
			return err
		},
	}
}

func showBackups(a *cli.App, backups []*backup.Manifest) (err error) {
	if len(backups) == 0 && !a.JSON() {
		fmt.Fprintln(a.Err, "no backups")
	}
	t := a.NewTable("ID", "TIME", "?CLUSTER", ">?SHARDS", ">SIZE", ">UPLOADED")
	for _, m := range backups {
		warnIncomplete(a, m)
		b := backupOf(m)
		err = cmp.Or(err, t.Item(b, b.ID, b.Time.Format(cli.TableTime), b.ClusterID, cli.Count(b.Shards),
			cli.BytesText(b.Bytes), cli.BytesText(b.Uploaded)))
	}
	return cmp.Or(err, t.Flush())
}

func backupVerifyCommand(a *cli.App) *cobra.Command {
	var id string
	cmd := &cobra.Command{
		Use:   "verify URL",
		Short: "Check that backups are complete and intact",
		Long: `Reads every object and compares it with its checksum. Names each missing or damaged object and the backups
that need it, and exits with 1 if there is any.

JSON output: backups, objects, bytes, damaged (object, problem, backups).`,
		Example: "  granary backup verify s3://backups/prod",
		Args:    cli.NamedArgs("URL"),
		RunE: func(cmd *cobra.Command, args []string) error {
			v, err := inRepository(a, cmd, args[0], func(r *backup.Repository) (*backup.Verified, error) {
				return r.Verify(cmd.Context(), id)
			})
			if err == nil {
				err = showBackupDamage(a, v)
			}
			if err == nil && len(v.Damaged) > 0 {
				return cli.Fail("take a new backup with granary backup create --full", "backup verify: found %s",
					cli.Plural(len(v.Damaged), "missing or damaged object"))
			}
			return err
		},
	}
	cmd.Flags().StringVar(&id, "backup", "", "check only the backup with this `id`")
	return cmd
}

func showBackupDamage(a *cli.App, v *backup.Verified) error {
	if a.JSON() {
		return a.PrintJSON(v)
	}
	for _, d := range v.Damaged {
		fmt.Fprintf(a.Out, "%s: %s\n  needed by %s\n", d.Object, cli.Plain(d.Problem), strings.Join(d.Backups, ", "))
	}
	_, err := fmt.Fprintf(a.Out, "checked %s: %s, %s, %s damaged\n", cli.Plural(v.Backups, "backup"),
		cli.Plural(v.Objects, "object"), cli.BytesText(uint64(v.Bytes)), cli.Count(len(v.Damaged)))
	return err
}

func backupPruneCommand(a *cli.App) *cobra.Command {
	var o backup.PruneOptions
	var before string
	cmd := &cobra.Command{
		Use:   "prune URL",
		Short: "Delete old backups and unused objects",
		Long: `Deletes the selected backups, then every object that no backup needs. With both --keep and --older-than, a
backup is deleted only if both allow it. Only --backup deletes a cluster's newest backup. Without these flags, only
what interrupted backups have left is deleted. It refuses to run while a backup is being created.

JSON output: deleted, kept, objects, bytes, dryRun, and versioned if the bucket keeps deleted objects.`,
		Example: "  granary backup prune s3://backups/prod --keep 7 --older-than 30d",
		Args:    cli.NamedArgs("URL"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if cmd.Flags().Changed("keep") && o.Keep < 1 {
				return cli.Usage(cmd, "--keep must be at least 1")
			}
			if o.Before, err = cli.TimeFlag(cmd, "older-than", before); err != nil {
				return err
			}
			if age, err := duration.Parse(before); err == nil {
				o.Age = age.Abs()
			}
			o.Now = time.Now()
			p, err := inRepository(a, cmd, args[0], func(r *backup.Repository) (*backup.Pruned, error) {
				return r.Prune(cmd.Context(), o)
			})
			if err != nil {
				return err
			}
			return showPruned(a, p)
		},
	}
	cmd.Flags().IntVar(&o.Keep, "keep", 0, "`number` of each cluster's newest backups to keep")
	cmd.Flags().StringVar(&before, "older-than", "", "delete backups from before this `time`, or an age such as 30d")
	cmd.Flags().StringSliceVar(&o.Backups, "backup", nil, "delete the backup with this `id`; repeatable")
	cmd.Flags().BoolVar(&o.DryRun, "dry-run", false, "only show what would be deleted")
	return cmd
}

func showPruned(a *cli.App, p *backup.Pruned) error {
	if a.JSON() {
		return a.PrintJSON(p)
	}
	verb := "deleted"
	if p.DryRun {
		verb = "would delete"
	}
	for _, id := range p.Deleted {
		fmt.Fprintln(a.Out, verb, "backup", id)
	}
	_, err := fmt.Fprintf(a.Out, "%s %s (%s), leaving %s\n", verb, cli.Plural(p.Objects, "object"),
		cli.BytesText(uint64(p.Bytes)), cli.Plural(p.Kept, "backup"))
	if p.Versioned && p.Objects+len(p.Deleted) > 0 {
		fmt.Fprintln(a.Err, "the bucket is versioned: the data stays until a lifecycle rule expires noncurrent versions")
	}
	return err
}
