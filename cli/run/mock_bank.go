package run

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/demo/bank"
)

// mockBankCommand is `granary mock-bank`.
func mockBankCommand(a *cli.App) *cobra.Command {
	var address string
	cmd := &cobra.Command{
		Use:   "mock-bank",
		Short: "Run a mock bank for the template checkout",
		Long: `Serves POST /charges and POST /voids until Ctrl-C, and prints each request with the bank's balance. It keeps
its charges in memory, and checks no signature.

The bank refuses the card "empty" with HTTP 402. It charges the card "unclear" but responds with HTTP 409, so the
checkout must void that charge. Every other card is charged.

JSON output: once ready, listen; then a line for each request: action, charge, status, balance.`,
		Example: `  granary mock-bank
  granary mock-bank --listen 127.0.0.1:7991`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return serveBank(cmd.Context(), a, address) },
	}
	cmd.Flags().StringVar(&address, "listen", "127.0.0.1:7990", "`HOST:PORT` to listen on")
	return cmd
}

func serveBank(ctx context.Context, a *cli.App, address string) error {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return cli.Fail("choose another --listen", "mock-bank: %w", err)
	}
	report := func(value any, text string) {
		if a.JSON() {
			_ = a.PrintJSONLine(value) // the bank serves even if nobody reads its output
			return
		}
		fmt.Fprintln(a.Out, cli.Plain(text))
	}
	address = listener.Addr().String()
	report(map[string]string{"listen": address}, "the mock bank is listening on "+address)
	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: bank.New(func(e bank.Entry) {
		report(e, fmt.Sprintf("bank: %-6s %s: HTTP %d, balance %d cents", e.Action, e.Charge, e.Status, e.Balance))
	})}
	stop := context.AfterFunc(ctx, func() { server.Close() })
	defer stop()
	err = server.Serve(listener)
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}
