package run

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/internal/certs"
)

const hostsUsage = "DNS `names` and IP addresses that clients dial, comma-separated; loopback is always included"

func certCommand(a *cli.App) *cobra.Command {
	return cli.Group(&cobra.Command{
		Use:   "cert",
		Short: "Create, renew and list TLS certificates",
		Long: `Works on local certificate directories. Running nodes load changed files within a second.
docs/operations/security.md describes rotation and the use of another CA.

JSON output of every subcommand: certificates, each with file, type, name, hosts, roles, expires.`,
		Example: `  granary cert init certs --hosts node1.example.com,node2.example.com
  granary start --data-dir data --certs-dir certs
  granary status --certs-dir certs`,
	}, certInitCommand(a), certNodeCommand(a), certClientCommand(a), certRenewCommand(a), certListCommand(a))
}

func certInitCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "init DIR",
		Short: "Create a CA and the credentials of a new cluster",
		Long: `Writes these files and never overwrites one:

  ca.crt                          for every node and client; valid for 10 years
  node.crt, node.key, gossip.key  for every node
  client.crt, client.key          the first admin credential
  ca.key                          issues certificates; keep it off the nodes`,
		Example: "  granary cert init certs --hosts node1.example.com,10.0.0.2",
	}
	hosts := cmd.Flags().StringSlice("hosts", nil, hostsUsage)
	return issuing(a, cmd, func(dir string, validity time.Duration) error { return certs.Init(dir, *hosts, validity) })
}

func certNodeCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "node DIR",
		Short:   "Issue a node certificate",
		Long:    "Writes ca.crt, node.crt, node.key and gossip.key to a new directory, for granary start --certs-dir.",
		Example: "  granary cert node node4 --ca-dir certs --hosts node4.example.com",
	}
	hosts := cmd.Flags().StringSlice("hosts", nil, hostsUsage)
	return issuingWithCA(a, cmd, func(ca *certs.CA, dir string, validity time.Duration) error {
		return ca.IssueNode(dir, *hosts, validity)
	}, "ca-dir", "hosts")
}

func certClientCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "client DIR",
		Short:   "Issue a client certificate",
		Long:    "Writes ca.crt, client.crt and client.key to a new directory, for a client's --certs-dir.",
		Example: "  granary cert client checkout --ca-dir certs --name checkout --role publish --role read",
	}
	name := cmd.Flags().String("name", "", "`name` of the client")
	roles := cmd.Flags().StringArray("role", nil, "`name` of a role to grant; may be repeated")
	return issuingWithCA(a, cmd, func(ca *certs.CA, dir string, validity time.Duration) error {
		if _, err := auth.ParseRoles(*roles); err != nil {
			return err
		}
		return ca.IssueClient(dir, *name, *roles, validity)
	}, "ca-dir", "name", "role")
}

func certRenewCommand(a *cli.App) *cobra.Command {
	return issuingWithCA(a, &cobra.Command{
		Use:   "renew DIR",
		Short: "Renew the node and client certificates of a directory",
		Long: `Replaces node.crt and client.crt atomically, keeping their keys, hosts and roles. --ca-dir defaults
to DIR.`,
		Example: `  granary cert renew certs
  granary cert renew node4 --ca-dir certs --days 90`,
	}, func(ca *certs.CA, dir string, validity time.Duration) error {
		paths := slices.DeleteFunc([]string{filepath.Join(dir, certs.NodeCert), filepath.Join(dir, certs.ClientCert)},
			func(path string) bool { return !certs.Exists(path) })
		if len(paths) == 0 {
			return fmt.Errorf("%s has neither %s nor %s", dir, certs.NodeCert, certs.ClientCert)
		}
		for _, path := range paths {
			if err := ca.Renew(path, validity); err != nil {
				return err
			}
		}
		return nil
	})
}

// issuing completes a command that writes certificates to the directory in its argument, and then lists them.
func issuing(a *cli.App, cmd *cobra.Command, issue func(string, time.Duration) error,
	required ...string) *cobra.Command {
	const maxDays = 36500
	days := cmd.Flags().Int("days", 365, "`number` of days until node and client certificates expire")
	cmd.Args = oneDirectory
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		for _, flag := range required {
			if !cmd.Flags().Changed(flag) {
				return cli.Usage(cmd, "%s requires --%s", cmd.CommandPath(), flag)
			}
		}
		if *days < 1 || *days > maxDays {
			return cli.Usage(cmd, "--days must be 1 to %d", maxDays)
		}
		switch err := issue(args[0], time.Duration(*days)*24*time.Hour); {
		case errors.Is(err, fs.ErrExist):
			return cli.Fail("choose a new directory, or use granary cert renew", "cert %s: %w", cmd.Name(), err)
		case err != nil:
			return cli.Fail(cmd.CommandPath()+" --help", "cert %s: %w", cmd.Name(), err)
		}
		return listCertificates(a, args[0])
	}
	return cmd
}

func issuingWithCA(a *cli.App, cmd *cobra.Command, issue func(*certs.CA, string, time.Duration) error,
	required ...string,
) *cobra.Command {
	caDir := cmd.Flags().String("ca-dir", "", "`directory` with ca.crt and ca.key")
	return issuing(a, cmd, func(dir string, validity time.Duration) error {
		ca, err := certs.LoadCA(cmp.Or(*caDir, dir))
		if err != nil {
			return fmt.Errorf("cannot load the CA (--ca-dir): %w", err)
		}
		return issue(ca, dir, validity)
	}, required...)
}

func oneDirectory(cmd *cobra.Command, args []string) error {
	if len(args) != 1 || args[0] == "" {
		return cli.Usage(cmd, "%s takes one directory", cmd.CommandPath())
	}
	return nil
}

type certificateJSON struct {
	File    string    `json:"file"`
	Type    string    `json:"type"`
	Name    string    `json:"name"`
	Hosts   []string  `json:"hosts,omitempty"`
	Roles   []string  `json:"roles,omitempty"`
	Expires time.Time `json:"expires"`
}

func certListCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "ls DIR",
		Short:   "List the certificates of a directory",
		Example: "  granary cert ls certs",
		Args:    oneDirectory,
		RunE:    func(_ *cobra.Command, args []string) error { return listCertificates(a, args[0]) },
	}
}

func listCertificates(a *cli.App, dir string) error {
	all, err := readCertificates(dir)
	if err != nil {
		return cli.Fail("granary cert --help", "list certificates: %w", err)
	}
	if a.JSON() {
		return a.PrintJSON(map[string]any{"certificates": all})
	}
	t := a.NewTable("FILE", "TYPE", "NAME", "EXPIRES", "HOSTS OR ROLES")
	for _, c := range all {
		expires := c.Expires.Format(time.DateOnly)
		if time.Now().After(c.Expires) {
			expires += " (expired)"
		}
		err := t.Row(c.File, c.Type, c.Name, expires, strings.Join(slices.Concat(c.Hosts, c.Roles), " "))
		if err != nil {
			return err
		}
	}
	return t.Flush()
}

func readCertificates(dir string) (all []certificateJSON, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		if filepath.Ext(path) != ".crt" {
			continue
		}
		chain, err := certs.Read(path)
		if err != nil {
			return nil, err
		}
		for _, cert := range chain {
			id, role := certs.Identify(cert, cert), "client"
			if cert.IsCA {
				role = "ca"
			} else if id.Node {
				role = "node"
			}
			all = append(all, certificateJSON{path, role, id.Name, certs.Hosts(cert), id.Roles, id.Expires})
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%s has no .crt files", dir)
	}
	return all, nil
}
