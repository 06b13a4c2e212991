package commands

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/grains"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// deadLetterCommand is `granary deadletter`.
func (a *app) deadLetterCommand() *cobra.Command {
	t := &target{}
	cmd := &cobra.Command{
		Use:   "deadletter",
		Short: "Inspect, retry and drop failed events",
		Long: `An event becomes a dead letter when its handler panics or returns an error other than a rejection,
or when it is sent to a grain that does not handle it. The grain's state is unchanged. The dead letter stays open
until you retry or drop it. Usually you fix the handler, deploy it and retry.`,
		Example: `  granary deadletter ls
  granary deadletter retry --all account`,
	}
	t.addTo(cmd)
	return a.group(cmd, a.deadLetterListCommand(t), a.deadLetterShowCommand(t), a.deadLetterRetryCommand(t), a.deadLetterDropCommand(t))
}

// letterName is a dead letter as the command line names it.
type letterName struct {
	grain string
	seq   uint64
}

func (l letterName) String() string { return fmt.Sprintf("%s #%d", l.grain, l.seq) }

// arguments are what names the dead letter behind a command.
func (l letterName) arguments() string { return fmt.Sprintf("%s %d", shellQuote(l.grain), l.seq) }

// oneLetter is the arguments KIND/KEY SEQ.
func oneLetter(cmd *cobra.Command, args []string) (l letterName, err error) {
	if len(args) != 2 {
		return l, usageFailure(cmd, "%s takes KIND/KEY and a sequence number, for example account/42 17; got %s",
			cmd.CommandPath(), several(len(args), "argument"))
	}
	if _, err := grains.ParseRef(args[0]); err != nil {
		return l, usageFailure(cmd, "%s: %w", cmd.CommandPath(), err)
	}
	seq, err := strconv.ParseUint(strings.TrimPrefix(args[1], "#"), 10, 64)
	if err != nil || seq == 0 {
		return l,
			usageFailure(cmd, "%s: invalid sequence number %q: want a positive integer", cmd.CommandPath(), args[1])
	}
	return letterName{args[0], seq}, nil
}

func letterArgs(cmd *cobra.Command, args []string) error {
	_, err := oneLetter(cmd, args)
	return err
}

// letterFailure is [nodeConn.callFailure] with the next step for a dead letter.
func (n *nodeConn) letterFailure(asked string, l letterName, err error) *failure {
	f := n.callFailure(asked, err)
	kind, _, _ := cutGrain(l.grain)
	switch f.reason {
	case "NOT_OPEN":
		f.next = "granary deadletter show " + l.arguments()
		if seq, err := strconv.ParseUint(f.values["retried_as"], 10, 64); err == nil && f.values["outcome"] == "dead letter" {
			f.next = "granary deadletter show " + letterName{l.grain, seq}.arguments()
		}
	case "NO_DEAD_LETTER":
		f.next = "granary deadletter ls " + kind
	case "NOT_RUNNABLE":
		f.next = "deploy a binary that handles this event and retry, or run: granary deadletter drop " + l.arguments()
	case "LOGIC_MISSING":
		f.next = "deploy a binary that includes this version of kind " + kind + ", then retry"
	}
	return f
}

// completeLetter offers the grains that have open dead letters, and behind a grain the numbers of those.
func (a *app) completeLetter(t *target) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) (names []cobra.Completion, _ cobra.ShellCompDirective) {
		const none = cobra.ShellCompDirectiveNoFileComp
		if len(args) > 1 {
			return nil, none
		}
		conn, err := t.dial()
		if err != nil {
			return nil, none
		}
		defer conn.Close()
		ctx, cancel := conn.call(cmd.Context())
		defer cancel()
		wanted := typed
		if len(args) == 1 {
			wanted = args[0]
		}
		req := &granaryv1.DeadLetterServiceListRequest{PageSize: 200}
		if kind, prefix, ok := cutGrain(wanted); ok {
			req.Kind, req.Prefix = kind, prefix
		}
		page, err := granaryv1.NewDeadLetterServiceClient(conn).List(ctx, req)
		if err != nil {
			return nil, none
		}
		for _, d := range page.GetDeadLetters() {
			name := d.GetGrain()
			if len(args) == 1 {
				if name != args[0] {
					continue
				}
				name = fmt.Sprint(d.GetSeq())
			}
			if strings.HasPrefix(name, typed) && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
		return names, none
	}
}
