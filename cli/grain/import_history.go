package grain

import (
	"bufio"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/dataset/importer"
)

// oldEvents is the error reason of an import that needs --history or --live.
const oldEvents = "OLD_EVENTS"

const historyHelp = `

If events that are over a day old would have such effects (old in JSON), nothing is sent until you choose --history
or --live. At a terminal, the command asks.`

// addModeFlags adds the flags that say what old events are.
func (r *importRun) addModeFlags(cmd *cobra.Command, historyUsage string) {
	cmd.Flags().BoolVar(&r.options.History, "history", false, historyUsage)
	cmd.Flags().BoolVar(&r.live, "live", false, "act on the events as on new ones, even if they are over a day old")
}

// askHistory reports whether old events are history. It fails unless someone at a terminal answers.
func (r *importRun) askHistory(ctx context.Context, old importer.OldEvents, files []*importFile) (bool, error) {
	problem := cli.Plural(old.Count, "event") + " over a day old would " + strings.Join(old.Effects, ", and ")
	canAsk := r.app.Screen.InTerminal && r.app.Screen.ErrTerminal
	for _, f := range files {
		f.in.Line.Clear()
		canAsk = canAsk && !f.in.IsStdin
	}
	if canAsk {
		fmt.Fprintf(r.app.Err, "%s.\nImport all rows as history, which does none of that, or as live events? "+
			"[history/live] ", cli.Plain(problem))
		switch r.readReply(ctx) {
		case "history":
			return true, nil
		case "live":
			return false, nil
		}
	}
	f := cli.Fail("pass --history to store the rows without these effects, or --live to act on them now",
		"import: %s; nothing was sent", problem)
	f.Reason = oldEvents
	return false, f
}

// readReply returns "" at an interrupt, which does not end a read of the terminal.
func (r *importRun) readReply(ctx context.Context) string {
	replies := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(r.app.In).ReadString('\n')
		replies <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case reply := <-replies:
		return reply
	case <-ctx.Done():
		return ""
	}
}
