package cli

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/internal/userpath"
)

// envAnnotation marks a flag that defaults to an environment variable, and holds the variable's name.
const envAnnotation = "env"

func addCredentialFlags(f *pflag.FlagSet, c *client.Credentials) {
	f.StringVar(&c.CertsDir, "certs-dir", "", "`directory` with ca.crt and, optionally, a client certificate and key")
	f.StringVar(&c.CAFile, "ca-file", "", "CA certificate `file`")
	f.StringVar(&c.CertFile, "cert-file", "", "client certificate `file`")
	f.StringVar(&c.KeyFile, "key-file", "", "client key `file`")
	f.BoolVar(&c.TLS, "tls", false, "use TLS with the system's CAs")
	f.StringVar(&c.Token, "token", "", "API `key` or OIDC token")
	f.StringVar(&c.TokenFile, "token-file", "", "`file` with the token")
	bindEnv(f, "certs-dir", "ca-file", "cert-file", "key-file", "tls", "token", "token-file")
}

func bindEnv(f *pflag.FlagSet, names ...string) {
	for _, name := range names {
		variable := "GRANARY_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
		f.Lookup(name).Usage += " [$" + variable + "]"
		_ = f.SetAnnotation(name, envAnnotation, []string{variable})
	}
}

// ApplyEnv fills in the flags that were not given. As flag defaults, the values would appear in help.
func (a *App) ApplyEnv(cmd *cobra.Command) (err error) {
	flags := cmd.Flags()
	tokenGiven := flags.Changed("token") || flags.Changed("token-file")
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Changed || a.Getenv == nil || tokenGiven && strings.HasPrefix(f.Name, "token") {
			return
		}
		for _, variable := range f.Annotations[envAnnotation] {
			if value := a.Getenv(variable); value != "" {
				if invalid := f.Value.Set(value); invalid != nil {
					err = Usage(cmd, "invalid %s: %v", variable, invalid)
				}
			}
		}
	})
	return err
}

// ExpandPathFlags expands ~ in the flags that name a file or directory, as a shell does not in --flag=~/path.
func ExpandPathFlags(flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) {
		if word, _ := pflag.UnquoteUsage(f); f.Value.Type() == "string" && (word == "file" || word == "directory") {
			if path, err := userpath.Expand(f.Value.String()); err == nil && path != f.Value.String() {
				_ = f.Value.Set(path) // any text is a valid string
			}
		}
	})
}

// AccessDenied reports whether a call failed for its credentials, which waiting does not fix.
func AccessDenied(err error) bool {
	code := status.Code(err)
	return code == codes.Unauthenticated || code == codes.PermissionDenied
}
