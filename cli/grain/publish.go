package grain

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/client/cloudevents"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// publish holds the flags of `granary publish`.
type publish struct {
	file      string
	batch     int
	keepGoing bool
	retryFor  time.Duration
}

func publishCommand(a *cli.App) *cobra.Command {
	t, p := &cli.Target{}, publish{}
	cmd := &cobra.Command{
		Use:   "publish [-f FILE]",
		Short: "Publish events from a file or standard input",
		Long: `Publishes CloudEvents 1.0 in JSON format, one per line, in order. The subject is the grain; type and
data are an event of its kind (see "granary kind show"). Use data_base64 for protobuf and time for the event time.
Other attributes become headers. Write integers of 2^53 or more as strings.

Events are deduplicated by id, so it is safe to rerun the command. It stops at the first invalid line, or after a
batch with a refused event, and exits 1.

JSON output: read (the sum of the next five), published, duplicates, refused, invalid, unanswered, seconds,
eventsPerSecond, problems (up to 1,000: line, grain, id, code, reason, message), problemsLeftOut.`,
		Example: `  echo '{"specversion":"1.0","id":"1","source":"/me","type":"Charged","subject":"account/42",' \
    '"data":{"transactionId":"1","merchant":"7","amountCents":"1250"}}' > events.jsonl
  granary publish -f events.jsonl`,
		Args: func(cmd *cobra.Command, args []string) error {
			err := cli.NoArgs(cmd, args)
			var f *cli.Failure
			if errors.As(err, &f) {
				f.Next = "did you mean: granary publish -f " + cli.ShellQuote(args[0])
			}
			return err
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			if p.batch < 1 || p.batch > cli.MaxPage {
				return cli.Usage(cmd, "%s: --batch must be from 1 to %d", cmd.CommandPath(), cli.MaxPage)
			}
			return runPublish(cmd.Context(), a, t, p)
		},
	}
	t.AddTo(cmd)
	cmd.Flags().StringVarP(&p.file, "file", "f", "-", "input `file`; - for standard input")
	cmd.Flags().IntVar(&p.batch, "batch", 500, "maximum `number` of events per request, 1 to 1000")
	cmd.Flags().BoolVar(&p.keepGoing, "keep-going", false, "continue after invalid or refused events; still exits 1")
	cmd.Flags().DurationVar(&p.retryFor, "retry-for", 30*time.Second, "how long to retry a batch")
	return cmd
}

// errStopped ends a run whose reason was told as a problem of an event.
var errStopped = errors.New("stopped")

func runPublish(ctx context.Context, a *cli.App, t *cli.Target, p publish) error {
	in, size, err := openEvents(a, p.file)
	if err != nil {
		return err
	}
	defer in.Close()
	conn, err := t.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	tally := newTally(a, p.file, size)
	read := &countingReader{Reader: in}
	sender := &eventSender{
		conn: conn, client: granaryv1.NewEventServiceClient(conn), tally: tally, publish: p,
		events: readEvents(ctx, read, 2*p.batch), read: read,
	}
	err = sender.run(ctx)
	if told := tally.finish(); told != nil {
		return told
	}
	if err != nil && !errors.Is(err, errStopped) {
		return publishFailure(conn, tally, err)
	}
	return tally.failure()
}

// openEvents opens the input. size is 0 when it is not known.
func openEvents(a *cli.App, file string) (in io.ReadCloser, size int64, err error) {
	if file == "-" {
		if a.Screen.InTerminal {
			fmt.Fprintln(a.Err, "reading events from the terminal, one per line; press Ctrl-D to finish")
		}
		return io.NopCloser(a.In), 0, nil
	}
	f, err := os.Open(file)
	if err != nil {
		return nil, 0, cli.Fail("pass a readable file to -f", "publish: %w", err)
	}
	if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
		size = info.Size()
	}
	return f, size, nil
}

// publishFailure is the failure of a run that could not go on.
func publishFailure(n *cli.Conn, t *tally, err error) *cli.Failure {
	f := n.Failure("publish", err)
	if t.report.Published+t.report.Duplicates > 0 {
		f.Next = "rerun the command; events already published are deduplicated"
		if f.Exit == cli.ExitUnreachable {
			f.Next = "wait for the node or restart it, then " + f.Next
		}
	}
	return f
}

// item is a line of the input: an event, or what is wrong with it, or the end of all (io.EOF or a failing read).
type item struct {
	line  int
	event *granaryv1.Event
	err   error
}

// readEvents reads ahead, so that lines are decoded while a batch is under way. The goroutine ends with the input or
// with ctx. While it waits for input it cannot be stopped; then it ends with the process.
func readEvents(ctx context.Context, in io.Reader, ahead int) <-chan item {
	items := make(chan item, ahead)
	go func() {
		defer close(items)
		r := cloudevents.NewReader(in)
		for {
			event, err := r.Next()
			select {
			case items <- item{r.Line(), event, err}:
			case <-ctx.Done():
				return
			}
			var bad *cloudevents.Error
			if err != nil && !errors.As(err, &bad) {
				return
			}
		}
	}()
	return items
}
