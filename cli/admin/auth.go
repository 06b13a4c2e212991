package admin

import (
	"crypto/x509"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/internal/certs"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func authCommand(a *cli.App) *cobra.Command {
	t := &cli.Target{}
	return t.Group(&cobra.Command{
		Use:     "auth",
		Short:   "Manage API keys and revoke client certificates",
		Example: "  granary auth key create checkout --role publish:account --certs-dir certs",
	}, authKeyCommand(a, t), authCertCommand(a, t), whoAmICommand(a, t))
}

func whoAmICommand(a *cli.App, t *cli.Target) *cobra.Command {
	return &cobra.Command{
		Use:   "whoami",
		Short: "Show your identity and roles",
		Long: `Shows how the cluster identifies your token or certificate.

JSON output: principal, credential, roles, expires.`,
		Example: "  granary auth whoami --certs-dir certs",
		Args:    cli.ExactArgs(0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, err := granaryv1.NewAuthServiceClient(t.For(cmd)).WhoAmI(cmd.Context(), &granaryv1.WhoAmIRequest{})
			if err != nil {
				return err
			}
			return a.Resultf(map[string]any{"principal": r.GetPrincipal(), "credential": r.GetCredential(),
				"roles": r.GetRoles(), "expires": cli.JSONTime(r.GetExpireTime())},
				"principal   %s\ncredential  %s\nroles       %s\nexpires     %s",
				cli.Plain(r.GetPrincipal()), r.GetCredential(), strings.Join(r.GetRoles(), ", "), cli.ExpiryText(r.GetExpireTime()))
		},
	}
}

func authCertCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return cli.Group(&cobra.Command{
		Use:     "cert",
		Short:   "Revoke client certificates",
		Example: "  granary auth cert revoke alice/client.crt --certs-dir certs",
	}, certRevokeCommand(a, t), revokedListCommand(a, t))
}

func viewOfRevocation(c *granaryv1.RevokedCertificate) map[string]string {
	return map[string]string{"fingerprint": c.GetFingerprint(), "revoked": cli.JSONTime(c.GetRevokeTime())}
}

func fingerprintOf(fileOrFingerprint string) (string, error) {
	if fingerprint, err := auth.ParseFingerprint(fileOrFingerprint); err == nil {
		return fingerprint, nil
	}
	chain, err := certs.Read(fileOrFingerprint)
	if err != nil {
		return "", err
	}
	if chain[0].IsCA || certs.Identify(chain[0], &x509.Certificate{}).Node {
		return "", fmt.Errorf("%s belongs to a CA or a node; to withdraw it, replace the CA", fileOrFingerprint)
	}
	return auth.Fingerprint(chain[0]), nil
}

func certRevokeCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return &cobra.Command{
		Use:   "revoke FILE|FINGERPRINT",
		Short: "Revoke a client certificate",
		Long: `Revokes a client certificate and its renewals: every certificate for the same key. Within about 2
seconds every node refuses them and ends their streams. A revocation cannot be undone.

FINGERPRINT is the SHA-256 of the public key, which the audit log and "granary auth whoami" show as credential.

JSON output: fingerprint, revoked.`,
		Example: "  granary auth cert revoke alice/client.crt --certs-dir certs",
		Args:    cli.ExactArgs(1, "one certificate file or fingerprint"),
		RunE: func(cmd *cobra.Command, args []string) error {
			fingerprint, err := fingerprintOf(args[0])
			if err != nil {
				return cli.Usage(cmd, "want a client certificate or its fingerprint: %v", err)
			}
			req := &granaryv1.RevokeCertificateRequest{Fingerprint: fingerprint}
			r, err := granaryv1.NewAuthServiceClient(t.For(cmd)).RevokeCertificate(cmd.Context(), req)
			if err != nil {
				return err
			}
			return a.Resultf(viewOfRevocation(r.GetCertificate()), "revoked certificate %s", fingerprint)
		},
	}
}

func revokedListCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return &cobra.Command{
		Use:     "ls",
		Short:   "List revoked certificates",
		Long:    "Lists the revoked certificates, oldest first.\n\nJSON output, one object per line: fingerprint, revoked.",
		Example: "  granary auth cert ls --certs-dir certs",
		Args:    cli.ExactArgs(0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			table := a.NewTable("FINGERPRINT", "REVOKED")
			r, err := granaryv1.NewAuthServiceClient(t.For(cmd)).
				ListRevokedCertificates(cmd.Context(), &granaryv1.ListRevokedCertificatesRequest{})
			if err != nil {
				return err
			}
			return cli.PrintList(table, "revoked certificate", r.GetCertificates(), func(c *granaryv1.RevokedCertificate) error {
				return table.Item(viewOfRevocation(c), c.GetFingerprint(), cli.TimeText(c.GetRevokeTime()))
			})
		},
	}
}
