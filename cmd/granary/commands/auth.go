package commands

import (
	"crypto/x509"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/internal/base/certs"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func (a *app) authCommand() *cobra.Command {
	t := &target{}
	return t.group(&cobra.Command{
		Use:     "auth",
		Short:   "Manage API keys and revoke client certificates",
		Example: "  granary auth key create checkout --role publish:account --certs-dir certs",
	}, a.authKeyCommand(t), a.authCertCommand(t), a.whoAmICommand(t))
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
			r, err := granaryv1.NewAuthServiceClient(t.callFor(cmd)).WhoAmI(cmd.Context(), &granaryv1.WhoAmIRequest{})
			if err != nil {
				return err
			}
			return a.printResultf(map[string]any{"principal": r.GetPrincipal(), "credential": r.GetCredential(),
				"roles": r.GetRoles(), "expires": jsonTime(r.GetExpireTime())}, "principal   %s\ncredential  %s\nroles       %s\nexpires     %s",
				plain(r.GetPrincipal()), r.GetCredential(), strings.Join(r.GetRoles(), ", "), expiryText(r.GetExpireTime()))
		},
	}
}

func (a *app) authCertCommand(t *target) *cobra.Command {
	return group(&cobra.Command{
		Use:     "cert",
		Short:   "Revoke client certificates",
		Example: "  granary auth cert revoke alice/client.crt --certs-dir certs",
	}, a.certRevokeCommand(t), a.revokedListCommand(t))
}

func viewOfRevocation(c *granaryv1.RevokedCertificate) map[string]string {
	return map[string]string{"fingerprint": c.GetFingerprint(), "revoked": jsonTime(c.GetRevokeTime())}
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

func (a *app) certRevokeCommand(t *target) *cobra.Command {
	return &cobra.Command{
		Use:   "revoke FILE|FINGERPRINT",
		Short: "Revoke a client certificate",
		Long: `Revokes a client certificate and its renewals: every certificate for the same key. Within about 2
seconds every node refuses them and ends their streams. A revocation cannot be undone.

FINGERPRINT is the SHA-256 of the public key, which the audit log and "granary auth whoami" show as credential.

JSON output: fingerprint, revoked.`,
		Example: "  granary auth cert revoke alice/client.crt --certs-dir certs",
		Args:    authArgs(1, "one certificate file or fingerprint"),
		RunE: func(cmd *cobra.Command, args []string) error {
			fingerprint, err := fingerprintOf(args[0])
			if err != nil {
				return usageFailure(cmd, "want a client certificate or its fingerprint: %v", err)
			}
			req := &granaryv1.RevokeCertificateRequest{Fingerprint: fingerprint}
			r, err := granaryv1.NewAuthServiceClient(t.callFor(cmd)).RevokeCertificate(cmd.Context(), req)
			if err != nil {
				return err
			}
			return a.printResultf(viewOfRevocation(r.GetCertificate()), "revoked certificate %s", fingerprint)
		},
	}
}

func (a *app) revokedListCommand(t *target) *cobra.Command {
	return &cobra.Command{
		Use:     "ls",
		Aliases: []string{"list"},
		Short:   "List revoked certificates",
		Long:    "Lists the revoked certificates, oldest first.\n\nJSON output, one object per line: fingerprint, revoked.",
		Example: "  granary auth cert ls --certs-dir certs",
		Args:    authArgs(0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			table := a.newTable("FINGERPRINT", "REVOKED")
			r, err := granaryv1.NewAuthServiceClient(t.callFor(cmd)).ListRevokedCertificates(cmd.Context(), &granaryv1.ListRevokedCertificatesRequest{})
			if err != nil {
				return err
			}
			return printList(table, "revoked certificate", r.GetCertificates(), func(c *granaryv1.RevokedCertificate) error {
				return table.item(viewOfRevocation(c), c.GetFingerprint(), timeText(c.GetRevokeTime()))
			})
		},
	}
}
