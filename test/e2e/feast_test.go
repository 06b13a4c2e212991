//go:build feast

package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const feastShop = `
app: web-shop
events:
  sale: {fields: {at: time, user: int, item: string, price: double}, time: at}
entities:
  user:
    key: user
    features:
      sales: {count: sale}
      spend: {avg: sale.price}
      prices: {last: sale.price, n: 2}
      item: {last: sale.item}
      latest: {max: sale.at}
  pair: {key: [user, item], features: {sales: {count: sale}}}
`

// TestFeastClient runs the manual's example, and then testdata/feast_client.py, against a node with TLS.
func TestFeastClient(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile(name)
		must(t, err)
		return string(text)
	}
	guide := read("../../docs/guides/apps.md")
	_, section, _ := strings.Cut(read("../../docs/reference/api.md"), "\n## Feast\n")
	block := func(language string) string {
		return regexp.MustCompile("(?ms)^```" + language + "\n(.*?)^```$").FindStringSubmatch(section)[1]
	}
	s := newShell(t)
	for name, text := range map[string]string{
		"feature_store.yaml": s.remap(block("yaml")),
		"example.py":         block("python"),
		"client.py":          read("testdata/feast_client.py"),
		"payments.yaml":      regexp.MustCompile(`(?s)<<'YAML'\n(.*?)YAML`).FindStringSubmatch(guide)[1],
		"shop.yaml":          feastShop,
		"secret.yaml":        strings.Replace(feastShop, "web-shop", "secret", 1),
	} {
		must(t, os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
	}
	s.run(`"$TEST_BINARY" cert init certs`)
	prepareNode(t, "start", "--data-dir", t.TempDir(), "--certs-dir", s.dir+"/certs",
		"--listen", s.prefix+"080", "--listen-peer", s.prefix+"081", "--listen-gossip", s.prefix+"082").start(t)
	out := s.run(`export GRANARY_CERTS_DIR=certs
for app in payments shop secret; do granary app apply $app.yaml; done
granary app send payments payment '{"id":"p4","card":"ada","cents":900}' --wait
granary app send web-shop sale '{"at":100,"user":9007199254740993,"item":"a/b","price":2}' --wait
granary app send web-shop sale '{"at":200,"user":9007199254740993,"item":"é","price":4}' --wait
GRANARY_TOKEN=$(granary auth key create feast --role read:app/payments --role read:app/web-shop)
export GRANARY_TOKEN FEAST_USAGE=False
"$FEAST_PYTHON" client.py`)
	_, printed, _ := strings.Cut(block("python"), "\n# ")
	wantOutput(t, out, printed)
}
