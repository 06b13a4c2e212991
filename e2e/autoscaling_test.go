package e2e

import (
	"context"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/cluster/node"
	"github.com/granary-dev/granary/grains/catalog"
)

// TestAutoscaling: every metric that docs/autoscaling.md names is served by a running node, those of a cluster by a node of
// one; and its examples are YAML of the kinds that they say, that go by such metrics and never scale in.
func TestAutoscaling(t *testing.T) {
	page, err := os.ReadFile("../docs/autoscaling.md")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	p, err := node.Serve(ctx, node.ProcessOptions{Options: node.Options{DataDir: t.TempDir(), Catalog: catalog.Builtin(), Shards: 8}, Metrics: true, Listen: "127.0.0.1:0",
		Cluster: node.ClusterOptions{Name: "test", NodeName: "n1", ListenPeer: "127.0.0.1:0", ListenGossip: "127.0.0.1:0", Expect: 1, Insecure: true}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := p.Shutdown(ctx); err != nil {
			t.Error(err)
		}
	}()
	served := ""
	for range 100 { // shards are led a moment behind the start
		response, err := http.Get("http://" + p.Addr() + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil {
			t.Fatal(err)
		}
		if served = string(text); strings.Contains(served, "\ngranary_shard_turns_per_second{") {
			break
		}
		time.Sleep(100 * time.Millisecond)
	}
	names := regexp.MustCompile(`granary_[a-z0-9_]+`).FindAllString(string(page), -1)
	if len(names) < 20 {
		t.Errorf("only %d names of metrics on the page", len(names))
	}
	for _, name := range names {
		if !strings.Contains(served, "# TYPE "+name+" ") || !regexp.MustCompile(`(?m)^`+name+`(_bucket)?[ {]`).MatchString(served) {
			t.Errorf("docs/autoscaling.md names %s, which a node does not serve", name)
		}
	}

	var kinds []string
	for _, block := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		var example struct {
			APIVersion string `yaml:"apiVersion"`
			Kind       string
			Metadata   struct{ Name string }
			Spec       map[string]any
		}
		if err := yaml.Unmarshal([]byte(block[1]), &example); err != nil {
			t.Errorf("an example is not well-formed: %v\n%s", err, block[1])
			continue
		}
		kinds = append(kinds, example.APIVersion+" "+example.Kind)
		if example.Metadata.Name == "" || example.Spec["scaleTargetRef"] == nil || !strings.Contains(block[1], "granary_load_ratio") ||
			!regexp.MustCompile(`scaleDown:\n\s+selectPolicy: Disabled\n`).MatchString(block[1]) {
			t.Errorf("an example lacks a name, a target, the load, or forbids no scaling in:\n%s", block[1])
		}
	}
	if want := []string{"keda.sh/v1alpha1 ScaledObject", "autoscaling/v2 HorizontalPodAutoscaler"}; !slices.Equal(kinds, want) {
		t.Errorf("the examples are %v, want %v", kinds, want)
	}
}
