package app

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cli"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func (p *applier) atTerminal() bool { return p.app.Screen.InTerminal && p.app.Screen.ErrTerminal }

// author returns the name that a cluster without credentials records. It must differ from the console's, which is "".
func (p *applier) author() string {
	return cmp.Or(p.app.Getenv("USER"), p.app.Getenv("USERNAME"), "cli")
}

// confirm tries a request, and asks if it is risky. It then binds the request to the version that it was tried on.
func (p *applier) confirm(cmd *cobra.Command, req *appv1.ApplyAppRequest) error {
	trial := proto.CloneOf(req)
	trial.DryRun = true
	r, err := appv1.NewAppServiceClient(p.target.For(cmd)).ApplyApp(cmd.Context(), trial)
	if err != nil {
		return err
	}
	if r.Unchanged {
		req.ExpectedVersion = &r.Version
		return nil
	}
	req.ExpectedVersion = new(r.Version - 1)
	if !r.Risky {
		return nil
	}
	for _, c := range r.Changes {
		fmt.Fprintln(p.app.Err, cli.Plain(fmt.Sprintf("%s %s %s: %s", c.Action, c.Item, c.Name, cli.Dash(c.Detail))))
	}
	for _, warning := range r.Warnings {
		printWarning(p.app, warning)
	}
	p.shown = r.Warnings
	fmt.Fprintf(p.app.Err, "Replace version %d of %s? [y/N] ", *req.ExpectedVersion, r.App)
	if !p.readYes(cmd.Context()) {
		return cli.Fail("get the current file with: granary app show "+r.App+" --source", "nothing was applied")
	}
	return nil
}

// readYes returns at an interrupt, which does not end a read of the terminal.
func (p *applier) readYes(ctx context.Context) bool {
	replies := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(p.app.In).ReadString('\n')
		replies <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case reply := <-replies:
		return reply == "y" || reply == "yes"
	case <-ctx.Done():
		return false
	}
}
