package grain

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/internal/retry"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// rebuildRetry is how long a started rebuild waits for a node or shard to return.
const rebuildRetry = time.Minute

func kindRebuildCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var yes bool
	req := &granaryv1.RebuildKindRequest{}
	cmd := &cobra.Command{
		Use:   "rebuild KIND",
		Short: "Recompute a kind's states from their full history",
		Long: `Runs every journaled event of a kind through the active version's handlers, and replaces each state that
differs. The cluster keeps serving, and no send, message or reminder is repeated. Preview the result with
"granary replay KIND". A kind whose history has expired is refused.

The rebuild runs until this command ends. It is safe to repeat, and --resume skips what an interrupted run completed.
A grain with an event that now fails keeps its state, and makes the command fail after the others are rebuilt.

JSON output: kind, version, events, replaced, unchanged, failed, failures (grain, reason; the first ten).`,
		Example: "  granary kind rebuild account --yes",
		Args: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) != 1:
				return cli.Usage(cmd, "%s takes one kind, for example account", cmd.CommandPath())
			case !yes:
				return cli.Usage(cmd, "a rebuild replaces live states; preview it with granary replay, then add --yes")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			req.Kind = args[0]
			return rebuildKind(cmd.Context(), a, t, req)
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "confirm the rebuild; required")
	cmd.Flags().StringVar(&req.ResumeToken, "resume", "", "continue from the `position` that an interrupted run printed")
	return cmd
}

func rebuildKind(ctx context.Context, a *cli.App, t *cli.Target, req *granaryv1.RebuildKindRequest) error {
	conn, err := t.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	total, err := followRebuild(ctx, a, conn, req, rebuildRetry)
	if err != nil {
		f := conn.Failure("kind rebuild "+req.Kind, err)
		switch {
		case f.Reason == "INVALID_POSITION":
			f.Next = "omit --resume to start over"
		case f.Reason == "RESERVED_KIND" || f.Reason == "NOT_RUNNABLE" && total.Version == 0:
			f.Next = ""
		case total.Version != 0 && f.Reason != "HISTORY_EXPIRED":
			f.Next = fmt.Sprintf("granary kind rebuild %s --yes --resume %s%s", req.Kind, cli.Plain(req.ResumeToken),
				cli.TargetFlag(conn.Target))
		}
		return f
	}
	if err := reportRebuild(a, req.Kind, total); err != nil || total.Failed == 0 {
		return err
	}
	return cli.Fail("correct the listed causes and rebuild again; a changed handler needs a new version",
		"kind rebuild %s: %s kept the old state", req.Kind, cli.Plural(total.Failed, "grain"))
}

// followRebuild reconnects after a node or shard was unavailable. It keeps the request's token current.
// Only a new token renews the time to retry, because each attempt may replay the same events and fail again.
func followRebuild(
	ctx context.Context, a *cli.App, conn *cli.Conn, req *granaryv1.RebuildKindRequest, retryFor time.Duration,
) (*granaryv1.RebuildKindResponse, error) {
	live, total := a.NewLiveLine(), &granaryv1.RebuildKindResponse{}
	defer live.Clear()
	for backoff := (retry.Backoff{Within: retryFor}); ; {
		events, replaced, unchanged := total.Events, total.Replaced, total.Unchanged
		stream, err := granaryv1.NewRepairServiceClient(conn).RebuildKind(ctx, req)
		for err == nil {
			var p *granaryv1.RebuildKindResponse
			if p, err = stream.Recv(); err != nil {
				break
			}
			if p.ResumeToken != req.ResumeToken {
				backoff.Restart()
			}
			total, req.ResumeToken = p, p.ResumeToken
			p.Events, p.Replaced, p.Unchanged = p.Events+events, p.Replaced+replaced, p.Unchanged+unchanged
			live.Show(fmt.Sprintf("%.0f%%: %s", 100*p.Progress, rebuildText(p)))
		}
		if errors.Is(err, io.EOF) {
			return total, nil
		}
		if status.Code(err) != codes.Unavailable || total.Version == 0 || !backoff.Wait(ctx, time.Second) {
			return total, err
		}
	}
}

func rebuildText(p *granaryv1.RebuildKindResponse) string {
	return fmt.Sprintf("%s replayed, %s replaced, %s unchanged, %s failed", cli.Plural(p.Events, "event"),
		cli.Plural(p.Replaced, "state"), cli.Count(p.Unchanged), cli.Count(p.Failed))
}

func reportRebuild(a *cli.App, kind string, p *granaryv1.RebuildKindResponse) error {
	if a.JSON() {
		failures := []map[string]string{}
		for _, f := range p.Failures {
			failures = append(failures, map[string]string{"grain": f.Grain, "reason": f.Reason})
		}
		return a.PrintJSON(map[string]any{"kind": kind, "version": p.Version, "events": p.Events, "replaced": p.Replaced,
			"unchanged": p.Unchanged, "failed": p.Failed, "failures": failures})
	}
	_, err := fmt.Fprintf(a.Out, "rebuilt %s with version %d: %s\n", cli.Plain(kind), p.Version, rebuildText(p))
	for _, f := range p.Failures {
		fmt.Fprintf(a.Out, "  %s: %s\n", cli.Plain(f.Grain), cli.Plain(f.Reason))
	}
	return err
}
