//go:build deploy && linux

package e2e

import (
	"strings"
	"testing"
)

func TestReadme(t *testing.T) {
	out := newShell(t).run(shellBlocks(t, "README.md"))
	wantOutput(t, out, "healthy: 3 nodes", "(demo-b) has left the cluster", "errors>0: passed, measured 0")
	wantMatches(t, out, `(?s)"product": "solaris".*OUTCOME_APPROVE.*killed.*"product": "solaris".*outcome +approve`,
		`(?s)("outcome":"approve".*){3}"outcome":"decline","rule":"card_testing".*"device.cards_1h":3`, `\{"result":500\}`)
}

// The scaling guide uses the README's app.
func TestDeployScalingPage(t *testing.T) {
	runTool(t, "grpcurl", "-version")
	const probe = "(: <>/dev/tcp/$(tr : / <<<127.0.0.1:7280)) || echo the drained port is closed\n"
	_, app, _ := strings.Cut(shellBlocks(t, "README.md"), "printf")
	app, _, _ = strings.Cut(app, ">app.yaml")
	script := "printf" + app + ">app.yaml\n" + shellBlocks(t, "docs/guides/scaling.md")
	out := newPageShell(t).run(strings.Replace(script, "wait $load", probe+"wait $load", 1))
	wantOutput(t, out,
		"the drained port is closed",
		`"accepted": 1,`,
		`"outcome": "approve"`,
		"(n2) has left the cluster",
		"n2 draining at",
		"errors>0: passed, measured 0",
		"verified: the features match the acknowledged events",
		"healthy: 3 nodes")
}

// TestExampleGRPCPage runs the page's Python and Go programs.
func TestDeployGrpcurl(t *testing.T) {
	t.Parallel()
	runTool(t, "grpcurl", "-version")
	s := newShell(t)
	for _, skipped := range []string{"protoc", "python3", "go"} {
		s.install(skipped, "")
	}
	out := s.run(shellBlocks(t, "docs/guides/grpc.md"))
	wantOutput(t, out,
		"granary.app.v1.AppService\n",
		"repeated string events = 3;",
		`"status": "SERVING"`,
		`"outcome": "OUTCOME_APPROVE"`,
		`"principal": "key:dashboard"`)
	wantMatches(t, out, `"id": "p3",\s+"outcome": "approve"`, `"id": "p4",\s+"outcome": "decline"`)
}

// proxyChecks continues docs/operations/proxy.md with what its text promises beyond its commands.
const proxyChecks = `
set +x # the trace would have megabytes of events
echo "assets: $(api ui/ | grep -oE '"\./[a-z.]+"' | tr -d '"' | xargs)"
for asset in icon.svg console.js console.css; do
  api ui/$asset -o /dev/null -w "$asset: %{content_type}\n"
done
api ui/decision/shop/payment/p1 -L -o /dev/null -w 'decision: %{url_effective}\n'

status() { api "$@" -o /dev/null -w '%{http_code}' 2>/dev/null || true; }
echo "own origin: $(status apps/shop/stats -H 'Origin: https://127.0.0.1:7180')"
echo "other origin: $(status apps/shop/stats -H 'Origin: https://other.example')"
curl -s --cacert proxy/ca.crt -o /dev/null -w 'no token: %{http_code}\n' https://127.0.0.1:7180/risk/apps/shop/stats

api granary.app.v1.AppService/SendEvents -H 'Content-Type: application/json' -d @large.json
for batch in 1 2; do
  echo "{\"batch\": $(<large.json)}"
done >stream.json
grpcurl -cacert proxy/ca.crt -H "authorization: Bearer $(cat token)" -d @ 127.0.0.1:7180 \
  granary.app.v1.AppService/StreamEvents <stream.json
echo "ada: $(api apps/shop/entities/card/ada)"
`

func TestDeployProxyPage(t *testing.T) {
	t.Parallel()
	runTool(t, "grpcurl", "-version")
	runTool(t, "nginx", "-v")
	script := strings.Replace(shellBlocks(t, "docs/operations/proxy.md"), stopNodes, proxyChecks+stopNodes, 1)
	wantOutput(t, newShell(t).run(script),
		`{"features":{"spent":450}`,
		"assets: ./icon.svg ./console.js ./console.css\n",
		"icon.svg: image/svg+xml",
		"console.js: text/javascript",
		"console.css: text/css",
		"/risk/ui/decision?app=shop&event=payment&id=p1\n",
		"own origin: 200",
		"other origin: 403",
		"no token: 401",
		`ada: {"features":{"spent":400}`) // one gRPC call, one JSON call and two messages of a stream, of 3 MB each
}
