package commands

import (
	"errors"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/granary-dev/granary/cli"
)

func TestCertCommands(t *testing.T) {
	s := &session{t: t, target: "none", dir: t.TempDir()}
	const start = "start --print-config --data-dir DIR/data --listen 0.0.0.0:1 "
	for _, step := range [][2]string{
		{"cert init DIR/ca --hosts a:7080", `invalid host "a:7080"`},
		{"cert init DIR/ca --days 0", "--days must be"},
		{"cert init DIR/ca --hosts a,*.b", "*.b 127.0.0.1 ::1 a localhost\nexit 0"},
		{"cert init DIR/ca", "choose a new directory"},
		{"cert node DIR/n --ca-dir DIR/ca", "requires --hosts"},
		{"cert node DIR/n --ca-dir DIR/ca --hosts c", "c localhost\nexit 0"},
		{"cert client DIR/c --ca-dir DIR/ca --name app --role reader", "exit 1"},
		{"cert client DIR/c --ca-dir DIR/ca --name app --role read", "read\nexit 0"},
		{"cert renew DIR/c", "ca.key: file does not exist"},
		{"cert renew DIR/c --ca-dir DIR/ca", "read\nexit 0"},
		{"cert ls DIR/c -o json", `"name": "app"`},
		{start + "--certs-dir DIR/n --advertise-api c:1 --join c:2", "exit 0"},
		{start + "--certs-dir DIR/n --tls-mode prefer", "add --insecure"},
		{start + "--certs-dir DIR/c", "node.crt: file does not exist"},
		{start + "--tls-mode allow", "needs certs_dir"},
	} {
		if got := s.granary(step[0], ""); !strings.Contains(got, step[1]) {
			t.Errorf("granary %s: want %q in:\n%s", step[0], step[1], got)
		}
	}
}

func TestCredentialVariables(t *testing.T) {
	s := &session{t: t, target: "none", dir: t.TempDir()}
	var to cli.Target
	cmd := &cobra.Command{}
	to.AddTo(cmd)
	cmd.PersistentFlags().VisitAll(func(f *pflag.Flag) {
		if names := f.Annotations["env"]; names != nil && f.Name != "certs-dir" {
			s.env = append(s.env, names[0]+"=hunter2")
		}
	})
	got := s.granary("start --data-dir DIR --print-config", "")
	if len(s.env) == 0 || !strings.HasSuffix(got, "exit 0\n") || strings.Contains(got, "hunter2") {
		t.Errorf("start does not ignore the variables of clients:\n%s", got)
	}

	env := map[string]string{"GRANARY_TARGET": "a:1", "GRANARY_TOKEN": "hunter2", "GRANARY_CA_FILE": "variable"}
	a := &cli.App{Getenv: func(name string) string { return env[name] }}
	if err := errors.Join(cmd.ParseFlags([]string{"--ca-file", "flag"}), a.ApplyEnv(cmd)); err != nil {
		t.Fatal(err)
	}
	if strings.Join(to.Addresses, ",") != "a:1" || to.Credentials.Token != "hunter2" || to.Credentials.CAFile != "flag" {
		t.Errorf("got %v, %v", to.Addresses, to.Credentials)
	}
	if strings.Contains(flagList(cmd.Flags()), "hunter2") {
		t.Error("help shows the token")
	}
}
