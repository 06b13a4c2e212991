package commands

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

type authClient = granaryv1.AuthServiceClient

func (a *app) authCommand() *cobra.Command {
	t := &target{}
	cmd := a.group(&cobra.Command{
		Use:     "auth",
		Short:   "Manage API keys and revoke client certificates",
		Example: "  granary auth key create checkout --role publish:account --certs-dir certs",
	}, a.authKeyCommand(t), a.authCertCommand(t), a.whoAmICommand(t))
	t.addTo(cmd)
	return cmd
}

// callAuth calls one method of AuthService.
func callAuth[Req, Res any](cmd *cobra.Command, t *target,
	method func(authClient, context.Context, *Req, ...grpc.CallOption) (*Res, error), req *Req) (*Res, error) {
	return callService(cmd, t, granaryv1.NewAuthServiceClient, method, req)
}

// callService makes one call on a connection of its own.
func callService[Client, Req, Res any](cmd *cobra.Command, t *target, newClient func(grpc.ClientConnInterface) Client,
	method func(Client, context.Context, *Req, ...grpc.CallOption) (*Res, error), req *Req) (*Res, error) {
	conn, err := t.dial()
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	ctx, cancel := conn.call(cmd.Context())
	defer cancel()
	res, err := method(newClient(conn), ctx, req)
	if err != nil {
		return nil, conn.callFailure(strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()+" "), err)
	}
	return res, nil
}

// authArgs counts arguments without quoting them, since one may be a token.
func authArgs(n int, what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != n {
			return usageFailure(cmd, "%s takes %s", cmd.CommandPath(), what)
		}
		return nil
	}
}

func (a *app) whoAmICommand(t *target) *cobra.Command {
	return &cobra.Command{
		Use:   "whoami",
		Short: "Show your identity and roles",
		Long: `Shows how the cluster identifies your token or certificate.

JSON output: principal, credential, roles, expires.`,
		Example: "  granary auth whoami --certs-dir certs",
		Args:    authArgs(0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, err := callAuth(cmd, t, authClient.WhoAmI, &granaryv1.WhoAmIRequest{})
			if err != nil {
				return err
			}
			if a.format == formatJSON {
				return a.printJSON(map[string]any{"principal": r.GetPrincipal(), "credential": r.GetCredential(),
					"roles": r.GetRoles(), "expires": jsonTime(r.GetExpireTime())})
			}
			_, err = fmt.Fprintf(a.Out, "principal   %s\ncredential  %s\nroles       %s\nexpires     %s\n",
				plain(r.GetPrincipal()), r.GetCredential(), strings.Join(r.GetRoles(), ", "), expiryText(r.GetExpireTime()))
			return err
		},
	}
}
