package commands

import (
	"context"
	"log/slog"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/network/nodetls"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/grains/system/importlog"
	"github.com/granary-dev/granary/grains/system/keyring"
	"github.com/granary-dev/granary/internal/certs"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/persistence/retention"
)

func TestCommandsWithLeastPrivilege(t *testing.T) {
	dir := t.TempDir()
	if err := certs.Init(dir, []string{"127.0.0.1"}, time.Hour); err != nil {
		t.Fatal(err)
	}
	store, err := nodetls.Open(dir, nodetls.Require, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	kinds, _ := grains.NewCatalog(append(catalog.Definitions(), importlog.Kind.MustDefine(), keyring.Kind.MustDefine(),
		retention.Kind.MustDefine())...)
	p, err := node.Serve(t.Context(), node.ProcessOptions{
		Options: node.Options{DataDir: t.TempDir(), Catalog: kinds, Shards: 2}, Listen: "127.0.0.1:0",
		Cluster: node.ClusterOptions{TLS: store},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = p.Shutdown(context.WithoutCancel(t.Context())) }()
	input := "id,time,account,merchant,amount\na,2023-05-17,7,m,8.40\n"
	run := func(command string, exit int, want string) string {
		t.Helper()
		var out, errs strings.Builder
		code := Run(t.Context(), Environment{
			Args: append(strings.Fields(command), "--target", p.Addr(), "--certs-dir", dir), In: strings.NewReader(input),
			Out: &out, Err: &errs, Getenv: func(string) string { return "" },
		})
		all := strings.Join(strings.Fields(out.String()+errs.String()), " ")
		if code != exit || !strings.Contains(all, want) {
			t.Errorf("%s: exit %d, want %d and %q in: %s", command, code, exit, want, all)
		}
		return out.String()
	}
	key := func(roles string) string {
		return run("auth key create k --expires 2d --role "+roles, ExitDone, "gry_")
	}
	publisher, both := key("publish:account"), key("publish:account,read:account,read:merchant")
	run("import transactions - --live --token "+publisher, ExitDone, "published 1")
	run("import transactions - --token "+publisher, ExitDone, "already imported 1")
	run("retention ls --token "+publisher, ExitDone, "everything is kept forever")
	run("retention set --kind account --max-age 90d --idle-ttl 36h", ExitDone, "after 90d, delete grains idle for 36h")
	run("retention set --stream fraud.alerts --latest", ExitDone, "previous policy: keep forever")
	run("retention ls", ExitDone, "stream fraud.alerts keep the latest per key, keep tombstones for 1d")
	run("retention ls -o json", ExitDone, `{"kind":"account","maxAgeSeconds":7776000,"idleTtlSeconds":129600}`)
	run("retention resume", ExitDone, "retention is not paused")
	run("retention resume --yes", ExitDone, "retention is not paused")
	run("retention resume --yes --token "+key("admin:account"), ExitFailed, "lacks the role admin")
	run("retention set --kind account --forever", ExitDone, "previous policy: expire after 90d")
	run("retention set --kind account", ExitUsage, "either --forever")
	run("retention set --kind account --max-age 0s", ExitUsage, "between 1 second")
	run("retention set --kind acount --forever", ExitFailed, "unknown kind")
	run("retention set --kind granary.auth --latest", ExitFailed, "unknown kind")
	run("retention set --kind granary.import --idle-ttl 1d", ExitFailed, "manages this kind")
	run("retention set --stream fraud.alerts --forever --token "+key("admin:account"), ExitFailed, "lacks the role admin")
	run("grain get granary.retention/policies", ExitFailed, "unknown kind")
	run("grain delete granary.auth/credentials --yes", ExitFailed, "unknown kind")
	run("grain delete granary.import/1 --yes", ExitFailed, "manages this kind")
	run("grain delete acount/7 --yes", ExitFailed, `unknown kind "acount"; did you mean "account"?`)
	run("grain delete account/7", ExitUsage, "add --yes")
	run("grain delete account/7 --yes --token "+both, ExitFailed, "lacks the role admin:account")
	run(`ask account/8 Authorize {"transactionId":"c","merchant":"n","amountCents":5}`, ExitDone, "")
	run("grain delete account/8 --yes", ExitDone, "deleted account/8 and its")
	run("grain delete account/9 --yes", ExitFailed, "does not exist")
	run("grain get account/7 --token "+publisher, ExitFailed, "lacks the role read:account")
	run(`ask account/7 Authorize {"transactionId":"b","merchant":"m","amountCents":5} --token `+publisher,
		ExitDone, "approved")
	run("fraud explain account/7 b --token "+key("read:account,read:merchant"), ExitDone, "approve")
	run("load run transactions --from - --token "+both, ExitDone, "verified")
	input = run("fraud policy show --token "+both, ExitDone, "rules")
	run("fraud policy apply - --token "+both, ExitFailed, "admin:granary.policy")
	run("fraud policy apply - --token "+key("admin:granary.policy"), ExitDone, "policy")

	run("auth whoami --token "+publisher, ExitDone, "key:k")
	run("auth key revoke "+publisher, ExitDone, "revoked key")
	run("auth whoami --token "+publisher, ExitFailed, "revoked")
	run("auth key ls", ExitDone, "k revoked")
	run("auth key create k --role read:acount", ExitFailed, "unknown kind")
	run("auth key create k", ExitUsage, "--role")
	run("auth cert revoke "+dir+"/node.crt", ExitUsage, "replace the CA")
	run("auth cert revoke "+dir+"/client.crt", ExitFailed, "lockout")
	run("auth cert revoke "+strings.Repeat("AB", 32), ExitDone, "certificate ab")
	run("auth cert ls -o json", ExitDone, `"abab`)
	run("auth cert revoke "+dir+"/client.crt --token "+key("admin"), ExitDone, "revoked")
	run("status", ExitFailed, "revoked")
}

func TestErrorsHideSecrets(t *testing.T) {
	const secret = "5ec2e7"
	refused := func(variable string, args ...string) {
		t.Helper()
		var out strings.Builder
		code := Run(t.Context(), Environment{
			Args: args, Environ: []string{variable}, Out: &out, Err: &out, Getenv: func(string) string { return "" },
		})
		if text := out.String(); code == ExitDone || strings.Contains(text, secret) || !strings.Contains(text, "redacted") {
			t.Errorf("%s %v: exit %d: %s", variable, args, code, text)
		}
	}
	file, long := t.TempDir()+"/granary.yaml", strings.Repeat(secret, 100)
	for _, url := range []string{"https://u:" + long + "@c", "u:" + secret + "@c:4318", "https://c?key=" + secret} {
		if err := os.WriteFile(file, []byte("tracing:\n  endpoint: "+url), 0o600); err != nil {
			t.Fatal(err)
		}
		refused("", "start", "--print-config", "--config", file)
		refused("", "start", "--print-config", "--tracing-endpoint", url)
		refused("GRANARY_TRACING_ENDPOINT="+url, "start", "--print-config")
	}
	unused := httptest.NewServer(nil)
	defer unused.Close()
	for _, token := range []string{"gry_0123456789ab_" + secret, "eyJhbGciOiJ9." + long} {
		refused("", "status", "--target", unused.Listener.Addr().String(), "--token-file", token)
		refused("", "version", token)
	}
}
