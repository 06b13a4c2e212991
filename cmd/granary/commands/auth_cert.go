package commands

import (
	"crypto/x509"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/internal/base/certs"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func (a *app) authCertCommand(t *target) *cobra.Command {
	return a.group(&cobra.Command{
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
			r, err := callAuth(cmd, t, authClient.RevokeCertificate, req)
			if err != nil {
				return err
			}
			if a.format == formatJSON {
				return a.printJSON(viewOfRevocation(r.GetCertificate()))
			}
			_, err = fmt.Fprintf(a.Out, "revoked certificate %s\n", fingerprint)
			return err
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
			return a.pages(table, 0, "revoked certificate", func(uint32, string) (int, string, error) {
				r, err := callAuth(cmd, t, authClient.ListRevokedCertificates, &granaryv1.ListRevokedCertificatesRequest{})
				for i := 0; i < len(r.GetCertificates()) && err == nil; i++ {
					if c := r.GetCertificates()[i]; a.format == formatJSON {
						err = a.printJSONLine(viewOfRevocation(c))
					} else {
						err = table.row(c.GetFingerprint(), timeText(c.GetRevokeTime()))
					}
				}
				return len(r.GetCertificates()), "", err
			})
		},
	}
}
