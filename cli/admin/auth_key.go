package admin

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/internal/duration"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func authKeyCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return cli.Group(&cobra.Command{
		Use:     "key",
		Short:   "Create, list and revoke API keys",
		Example: "  granary auth key ls --certs-dir certs",
	}, keyCreateCommand(a, t), keyListCommand(a, t), keyRevokeCommand(a, t))
}

const keyFields = "id, name, status, roles, rateLimit, created, creator, expires, revoked"

type keyView struct {
	ID        string   `json:"id"`
	Name      string   `json:"name"`
	Status    string   `json:"status"`
	Roles     []string `json:"roles"`
	RateLimit uint32   `json:"rateLimit"`
	Created   string   `json:"created"`
	Creator   string   `json:"creator"`
	Expires   string   `json:"expires,omitempty"`
	Revoked   string   `json:"revoked,omitempty"`
	Token     string   `json:"token,omitempty"`
}

func viewOfKey(k *granaryv1.ApiKey) keyView {
	status := "active"
	if k.GetRevokeTime() != nil {
		status = "revoked"
	} else if k.GetExpireTime() != nil && time.Now().After(k.GetExpireTime().AsTime()) {
		status = "expired"
	}
	return keyView{ID: k.GetId(), Name: k.GetName(), Status: status, Roles: k.GetRoles(), RateLimit: k.GetRateLimit(),
		Created: cli.JSONTime(k.GetCreateTime()), Creator: k.GetCreator(), Expires: cli.JSONTime(k.GetExpireTime()),
		Revoked: cli.JSONTime(k.GetRevokeTime())}
}

func keyCreateCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var req granaryv1.CreateKeyRequest
	var expires string
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Create an API key",
		Long: `Creates a key and prints only its token to standard output. The cluster stores a hash, so the token
cannot be shown again. To rotate a key, create another of the same name and then revoke the old one.

Roles are publish, read, admin and monitor. Limit the first three to a kind as in publish:account, to a stream as in
read:stream/NAME, or to an app as in publish:app/NAME. The role analyst:app/NAME reads an app, and may give
verdicts, send labels and change its lists.

JSON output: token, ` + keyFields + ".",
		Example: `  granary auth key create checkout --role publish:account --expires 90d --certs-dir certs
  granary auth key create prometheus --role monitor --certs-dir certs > token`,
		Args: cli.ExactArgs(1, "one name, for example checkout"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if _, err := auth.ParseRoles(req.Roles); err != nil {
				return cli.Usage(cmd, "--role: %v", err)
			}
			if cmd.Flags().Changed("expires") {
				ttl, err := duration.Parse(expires)
				if err != nil || ttl <= 0 {
					return cli.Usage(cmd, "--expires: want a positive duration such as 12h or 90d")
				}
				req.Ttl = durationpb.New(ttl)
			}
			req.Name = args[0]
			r, err := granaryv1.NewAuthServiceClient(t.For(cmd)).CreateKey(cmd.Context(), &req)
			if err != nil {
				return err
			}
			key := viewOfKey(r.GetKey())
			if key.Token = r.GetToken(); a.JSON() {
				return a.PrintJSON(key)
			}
			fmt.Fprintf(a.Err, "created key %s for %s; its token is shown only once\n", key.ID, key.Name)
			_, err = fmt.Fprintln(a.Out, key.Token)
			return err
		},
	}
	f := cmd.Flags()
	f.StringSliceVar(&req.Roles, "role", nil, "`role` of the key; required, and may be repeated")
	f.StringVar(&expires, "expires", "", "expire after this `duration`, such as 12h or 90d")
	f.Uint32Var(&req.RateLimit, "rate", 0, "maximum `number` of calls and events per second on each node")
	return cmd
}

func keyListCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return &cobra.Command{
		Use:     "ls",
		Short:   "List API keys",
		Long:    "Lists all keys, oldest first.\n\nJSON output, one object per line: " + keyFields + ".",
		Example: "  granary auth key ls --certs-dir certs",
		Args:    cli.ExactArgs(0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			table := a.NewTable("ID", "NAME", "STATUS", "EXPIRES", "RATE", "ROLES")
			r, err := granaryv1.NewAuthServiceClient(t.For(cmd)).ListKeys(cmd.Context(), &granaryv1.ListKeysRequest{})
			if err != nil {
				return err
			}
			return cli.PrintList(table, "API key", r.GetKeys(), func(key *granaryv1.ApiKey) error {
				k, rate := viewOfKey(key), "default"
				if k.RateLimit > 0 {
					rate = cli.Count(k.RateLimit) + "/s"
				}
				return table.Item(k, k.ID, k.Name, k.Status, cli.ExpiryText(key.GetExpireTime()), rate, strings.Join(k.Roles, ","))
			})
		},
	}
}

func keyRevokeCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return &cobra.Command{
		Use:   "revoke ID",
		Short: "Revoke an API key",
		Long: `Revokes the key with this id or token. Within about 2 seconds every node refuses the key and ends its
streams. A revocation cannot be undone.

JSON output: ` + keyFields + ".",
		Example: "  granary auth key revoke 5f2c9a01b7e4 --certs-dir certs",
		Args:    cli.ExactArgs(1, "one key id, as listed by granary auth key ls"),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, isToken := auth.KeyID(args[0])
			if !isToken {
				id = args[0]
			}
			r, err := granaryv1.NewAuthServiceClient(t.For(cmd)).RevokeKey(cmd.Context(), &granaryv1.RevokeKeyRequest{Id: id})
			if err != nil {
				return err
			}
			return a.Resultf(viewOfKey(r.GetKey()), "revoked key %s of %s", id, r.GetKey().GetName())
		},
	}
}
