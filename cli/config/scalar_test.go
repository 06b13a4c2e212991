package config

import (
	"slices"
	"strings"
	"testing"
)

func TestYAMLSpellings(t *testing.T) {
	w := &world{t: t, dir: t.TempDir()}
	for want, files := range map[string][]string{
		"metrics=false": {"metrics: False", "metrics: FALSE", "metrics: no", "metrics: Off", "GRANARY_METRICS=False"},
		"profiles=true": {"profiles: True", "profiles: yes", "profiles: ON", `profiles: "true"`, "--profiles=True"},
		"shards=16": {"shards: 0x10", "shards: 0o20", "shards: +16", "shards: 16.0", "shards: 016",
			"shards: 16\n---\n", "<<: [{shards: 16}, {shards: 8}]", "<<: {shards: 8}\nshards: 16"},
		"limits.connections=1000000": {"limits: {connections: 1_000_000}", "limits: {connections: 1e+06}"},
		"node.name=0x10":             {"node: {name: 0x10}"},
		"node.zone=no":               {"node: {zone: no}"},
		"log.format=json":            {"log: {format: JSON}"},
		"advertise.peer=localhost:9": {"listen: &a {peer: 'localhost:9'}\nadvertise: {<<: *a}"},
		"log.level=info":             {"log.level: info", "log: {level: INFO}"},
		"retired_kinds=a,b":          {"retired_kinds: [a, b]", "retired_kinds: a, b", "GRANARY_RETIRED_KINDS=a,b"},
		"node.name=007":              {"node: {name: 007}"},
		"node.name=1e3":              {"node: {name: 1e3}"},
		"limits.connections=700":     {"limits: {connections: 0700}", "limits: {connections: 0_700}"},
		"storage.cache_size=1GiB":    {"storage: {cache_size: 1GiB}", "--cache-size 1GiB"},
		"storage.cache_size=auto":    {"", "storage: {cache_size: Auto}"},
		"storage.max_compactions=3":  {"storage: {max_compactions: 3}", "--max-compactions 3"},
		"archive.url=file:///a":      {"archive: {url: 'file:///a'}", "--archive file:///a"},
		"archive.seal_age=36h0m0s":   {"archive: {seal_age: 36h}", "archive: {seal_age: 1d12h}"},
		"max_state_size=256MiB":      {"max_state_size: 256MiB", "--max-state-size 256MiB"},
	} {
		for _, file := range files {
			e, err := w.load("data_dir: d\n" + file)
			if err != nil || !slices.Contains(values(e), want) {
				t.Errorf("%q does not give %s: %v", file, want, err)
			}
		}
	}
	for _, file := range []string{
		"shards: 8\nshards: 8", "log: {level: info, level: warn}", "log.level: info\nlog: {level: warn}", "~: 1",
		"log: &a {level: info, <<: *a}", "retired_kinds: [a, ~]", "GRANARY_SHARDS=", "log: {level: info+1}",
		"archive: {erase_delay: 0s}", "tuning: {latency_goal: 0s}", "--limit connections", "GRANARY_JION=a:1",
		"metrics: maybe", "shards: 8.5", "shards: .inf", "shards: .nan", "shards: -8", "<<: 1", "<<: {shard: 1}",
		"storage: {cache_size: 191MiB}", "storage: {cache_size: 512}", "storage: {max_compactions: -1}",
		"archive: {url: gs://a}", "archive: {seal_size: 1KiB}", "archive: {retention_interval: 1ms}",
		"max_state_size: 257MiB", "max_state_size: 1023KiB", "GRANARY_LISTEN_PORT=7080",
		"advertise: {api: '0:1'}", "advertise: {peer: '[::%eth0]:1'}", "advertise: {gossip: '0.0.0.0:1'}",
	} {
		if _, err := w.load("data_dir: d\n" + file); err == nil {
			t.Errorf("%q was accepted", file)
		}
	}
}

func TestInvisibleWhiteSpaceIsNamed(t *testing.T) {
	w := &world{t: t, dir: t.TempDir()}
	for _, file := range []string{"node:\n\tname: a", "node:\n  name:\u00a0a", "node:\n\u00a0\u00a0name: a",
		"node:\n  na\u200bme: a"} {
		if _, err := w.load(file); err == nil || !strings.Contains(err.Error(), ":2: the line has a ") {
			t.Errorf("%q: %v", file, err)
		}
	}
}

func TestKubernetesServiceVariablesAreIgnored(t *testing.T) {
	environ := []string{"GRANARY_DATA_DIR=d"}
	for variable := range variables(testLimits) {
		if isServiceLink(variable + "=tcp://10.0.0.1:7080") {
			t.Errorf("Kubernetes could set %s", variable)
		}
		words := strings.Split(variable, "_")
		for i := range words {
			for _, suffix := range []string{
				"_PORT=tcp://10.0.0.1:7080", "_PORT=udp://[fd00::1]:7082", "_SERVICE_HOST=10.0.0.1", "_SERVICE_PORT=1",
				"_SERVICE_PORT_API=1", "_PORT_1_TCP=tcp://10.0.0.1:1", "_PORT_1_UDP_PORT=1", "_PORT_1_SCTP_PROTO=sctp",
			} {
				environ = append(environ, strings.Join(words[:i+1], "_")+suffix)
			}
		}
	}
	if _, err := Load(Sources{Environ: environ, Limits: testLimits}); err != nil {
		t.Error(err)
	}
}

func TestProblemsQuoteAnExcerpt(t *testing.T) {
	w := &world{t: t, dir: t.TempDir()}
	long := strings.Repeat("z", 100_000)
	for _, file := range []string{
		"shards: LONG", "? LONG\n: 1", "join: [LONG]", "join: ['LONG:1', 'LONG:1']", "shards: *LONG",
		"listen: {api: 'LONG:1'}", "gossip_key_file: LONG", "limits: {connections: LONG}", "GRANARY_SHARDS=LONG",
	} {
		_, err := w.load("data_dir: d\n" + strings.ReplaceAll(file, "LONG", long))
		if err == nil || len(err.Error()) > 1000 {
			t.Errorf("%q: %.200v", file, err)
		}
	}
}
