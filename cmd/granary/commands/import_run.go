package commands

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/internal/dataset"
	"github.com/granary-dev/granary/internal/dataset/importer"
	"github.com/granary-dev/granary/internal/kinds/importlog"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// importRun is what the import commands share.
type importRun struct {
	app     *app
	target  target
	input   inputFlags
	options importer.Options
	// useSchema is set if reading the file needs the kind's schema.
	useSchema func(*granaryv1.DescribeResponse) error
}

func (r *importRun) command(cmd *cobra.Command) *cobra.Command {
	cmd.Long += importHelp
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) != 1 {
			return usageFailure(cmd, "%s requires one file, or - for standard input", cmd.CommandPath())
		}
		if len(r.options.Source) > 200 || !utf8.ValidString(r.options.Source) {
			return usageFailure(cmd, "--source must be at most 200 bytes of UTF-8")
		}
		return nil
	}
	r.target.addTo(cmd)
	f := cmd.Flags()
	f.BoolVar(&r.options.DryRun, "dry-run", false, "check the file and send nothing")
	f.BoolVar(&r.options.Force, "force", false, "send what is refused because it may count twice")
	f.StringVar(&r.options.Source, "source", "", "`name` that separates this data from other imports with the same ids")
	r.options.RetryFor = time.Minute
	f.Var((*timeout)(&r.options.RetryFor), "retry-for", "how long to retry while the cluster is unavailable")
	return cmd
}

func runImport[T any](
	ctx context.Context, r *importRun, path string, read dataset.Reader[T],
	events func(*dataset.Set[T]) importer.Input,
) error {
	in, err := r.app.openInput(path, &r.input)
	if err != nil {
		return err
	}
	defer in.close()
	err = r.describe(ctx)
	f, _ := errors.AsType[*failure](err)
	offline := f != nil && f.exit == ExitUnreachable && r.options.DryRun && r.useSchema == nil
	if err != nil && !offline {
		return err
	}
	set, err := readSet(ctx, in, read)
	if err != nil {
		return err
	}
	defer set.Close()
	if offline {
		return r.show(in, &set.Summary, nil)
	}
	return r.send(ctx, in, events(set))
}

// describe checks the cluster before a large file is read.
func (r *importRun) describe(ctx context.Context) error {
	conn, err := r.target.dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := conn.call(ctx)
	defer cancel()
	kinds := granaryv1.NewKindServiceClient(conn)
	kind, err := kinds.Describe(ctx, &granaryv1.DescribeRequest{Kind: r.options.Kind})
	if err != nil {
		return conn.callFailure("import", err)
	}
	_, err = kinds.Describe(ctx, &granaryv1.DescribeRequest{Kind: importlog.Kind.Name})
	if code := status.Code(err); code == codes.NotFound || code == codes.InvalidArgument {
		return failed("upgrade every node, then run the command again",
			"import: the cluster lacks the kind %s, which records imported rows", importlog.Kind.Name)
	}
	if r.options.IDWindow = kind.GetKind().GetIdWindow().AsDuration(); r.useSchema != nil {
		return r.useSchema(kind)
	}
	return nil
}

func (r *importRun) send(ctx context.Context, in *inputFile, events importer.Input) error {
	conn, err := r.target.dialCluster()
	if err != nil {
		return err
	}
	defer conn.Close()
	o := r.options
	o.Timeout, conn.timeout = conn.timeout, o.RetryFor
	o.Conn, o.File, o.Reject, o.Progress = conn, in.name, in.rejects.Add, in.showProgress
	report, err := importer.Run(ctx, events, o)
	in.line.clear()
	if errors.Is(err, importer.ErrAlreadyImported) {
		return failed("pass --force to send its rows again; they may then count twice", "%s: %w", in.name, err)
	}
	outputErr := r.show(in, events.Summary, &report)
	if report.Refused > 0 {
		outputErr = cmp.Or(in.saveRejects(events.Summary.Table), outputErr)
	}
	switch {
	case err != nil:
		f := conn.callFailure("import", err)
		if !accessDenied(err) {
			f.next = "run the command again; rows that were already imported are skipped"
		}
		return f
	case report.Refused > 0 && r.input.rejects == "":
		return in.rowFailure("the other rows are not affected", "pass --rejects FILE for a complete list")
	case report.Refused > 0 && report.Published+report.AlreadyImported == 0:
		return in.rowFailure("every event was refused", "see "+shellQuote(r.input.rejects))
	}
	return outputErr
}

func (in *inputFile) showProgress(phase string, done, total int) {
	if total == 0 {
		in.line.show(phase + ": " + several(done, "event"))
		return
	}
	in.line.show(fmt.Sprintf("%s: %s of %s (%d%%)", phase, count(done), several(total, "event"), 100*done/total))
}
