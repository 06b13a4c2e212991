//go:build deploy && linux

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/test/testkit"
)

const chartDir = "../../deploy/helm/granary"

func needTool(t *testing.T, name string) {
	t.Helper()
	if _, err := exec.LookPath(name); err != nil {
		t.Fatalf("%s is not on PATH; install it, or run scripts/deploy-tools.sh and then make test-deploy", name)
	}
}

func runTool(t *testing.T, name string, args ...string) string {
	t.Helper()
	needTool(t, name)
	cmd, stderr := exec.CommandContext(t.Context(), name, args...), &output{}
	cmd.Stderr = stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s%s", cmd, err, out, stderr)
	}
	return string(out)
}

// TestDeployLifecycle changes the pods' IPs, which TestDeployKubernetes keeps.
func TestDeployLifecycle(t *testing.T) {
	t.Parallel()
	k := newLocalPods(t, "config.shards=2,config.shutdown_delay=0s")
	succeed := func(out string, err error) string {
		t.Helper()
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return out
	}
	// A member that was drained or lost its directory has a new ID.
	members := func(ids ...int) {
		t.Helper()
		testkit.Eventually(t, fmt.Sprint("members ", ids), func() bool {
			out, _ := k.admin("node ls -o json")
			for _, id := range ids {
				if !strings.Contains(out, fmt.Sprintf(`{"id":%d,`, id)) {
					return false
				}
			}
			return strings.Count(out, "\n") == len(ids) && strings.Count(out, `"status":"up"`) == len(ids)
		})
	}

	t.Log("install")
	if out, err := k.drainHook(); err == nil || !strings.Contains(out, "--no-hooks") {
		t.Fatalf("the hook must stop an upgrade when no node answers: %v\n%s", err, out)
	}
	k.start(0)
	k.await("livenessProbe", 0)
	if k.probe("readinessProbe", 0) {
		t.Fatal("a pod without a quorum is ready")
	}
	k.start(1, 2)
	k.await("readinessProbe", 0, 1, 2)
	k.run(`echo '{"specversion":"1.0","id":"1","source":"test","subject":"probe/a",` +
		`"type":"granary.probe.v1.Append","data":{"value":424242}}' >event.json`)
	succeed(k.admin("publish <" + k.dir + "/event.json"))

	t.Log("rolling restart, in which each pod takes the IP of the one before")
	succeed(k.drainHook())
	for i, free := 2, spareIP; i >= 0; i-- {
		k.stop(i)
		k.ips[i], free = free, k.ips[i]
		k.start(i)
		k.await("readinessProbe", i)
		members(1, 2, 3)
	}

	t.Log("all pods fail, and return with each other's IPs")
	for _, pod := range k.running[:3] {
		must(t, pod.Process.Kill())
		_ = pod.Wait()
	}
	k.ips[0], k.ips[1], k.ips[2] = k.ips[1], k.ips[2], k.ips[0]
	k.start(0, 1, 2)
	k.await("readinessProbe", 0, 1, 2)
	members(1, 2, 3)
	testkit.Eventually(t, "the first event", func() bool {
		out, _ := k.admin("grain get probe/a -o json")
		return strings.Contains(out, "424242")
	})
	if aside := glob(k.dir + "/*/var/lib/granary/removed-*"); len(aside) != 0 {
		t.Errorf("the directories of members were moved aside: %v", aside)
	}
}

func TestDeployRejoinDoesNotTrustOneSeed(t *testing.T) {
	t.Parallel()
	script, err := os.ReadFile(chartDir + "/scripts/rejoin.sh")
	must(t, err)
	for seeds, moved := range map[string]int{"omits,down,down": 0, "omits,omits,lists": 0, "down,omits,omits": 1} {
		s := newShell(t)
		s.install("granary", `case $4 in omits*) echo '{"name":"g-30"}' ;; lists*) echo '{"name":"g-3"}' ;; *) false ;; esac`)
		s.install("rejoin", "set -eu\n"+strings.ReplaceAll(string(script), "/var/lib/granary", s.dir))
		s.run("mkdir data; POD_NAME=g-3 SEEDS=" + seeds + " rejoin")
		if aside := glob(s.dir + "/removed-*"); len(aside) != moved {
			t.Errorf("seeds %s: moved %v, want %d directories", seeds, aside, moved)
		}
	}
}

func TestDeployWithoutTLS(t *testing.T) {
	t.Parallel()
	k := newLocalPods(t, "config.shards=1,tls.enabled=false")
	k.start(0, 1, 2)
	k.await("readinessProbe", 0, 1, 2)
	if out, err := k.drainHook(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

func TestDeployZones(t *testing.T) {
	t.Parallel()
	k := newLocalPods(t, "config.shards=1,podZones.granary-1=named,podZones.granary-20=other")
	k.start(0, 1, 2)
	k.await("readinessProbe", 0, 1, 2)
	testkit.Eventually(t, "a zone from the label, one from podZones, and a pod without one", func() bool {
		out, _ := k.admin("node ls -o json")
		return strings.Contains(out, `"zone":"labeled"`) && strings.Contains(out, `"zone":"named"`) &&
			strings.Count(out, `"zone"`) == 2
	})
	spread := k.nodeSpec().list("topologySpreadConstraints")[0]
	labels := k.objects["StatefulSet/granary"].text("spec.template.metadata.labels")
	if got := spread.text("labelSelector.matchLabels"); got != labels {
		t.Errorf("the spread across zones selects %s, want %s", got, labels)
	}
}

func TestDeployChart(t *testing.T) {
	t.Parallel()
	runTool(t, "helm", "lint", "--strict", chartDir)
	objects := renderChart(t, "replicas=5,replicationFactor=5,tls.gossipSecret=g,storage.className=ssd,"+
		"env[0].name=A,podAnnotations.a=b,affinity.nodeAffinity.a=b,nodeSelector.a=b")
	nodes, job := objects["StatefulSet/granary"], objects["Job/granary-drain"]
	labels := nodes.text("spec.template.metadata.labels")
	for name, selector := range map[string]string{
		"StatefulSet/granary": "spec.selector.matchLabels", "PodDisruptionBudget/granary": "spec.selector.matchLabels",
		"Service/granary": "spec.selector", "Service/" + nodes.text("spec.serviceName"): "spec.selector",
	} {
		if got := objects[name].text(selector); got != labels || got == job.text("spec.template.metadata.labels") {
			t.Errorf("%s selects %s, want only the nodes", name, got)
		}
	}
	for values, want := range map[string]string{
		"replicas=2": "replicas", "replica=4": "replica", "tls.enabled=no": "enabled", "storage.size=20GB": "size",
		"replicationFactor=5": "at least replicationFactor", "config.insecure=true": "config.insecure is set by the chart",
		"extraVolumes[0].name=data": "volume data is set", "extraVolumeMounts[0].name=a": "mountPath",
		`podLabels.app\.kubernetes\.io/component=x`: "is set by the chart",
		"serviceAccount.annotations.a=b":            "needs serviceAccount.create",
	} {
		out, err := exec.Command("helm", "template", "granary", chartDir, "--set", values).CombinedOutput()
		if err == nil || !strings.Contains(string(out), want) {
			t.Errorf("--set %s: want an error about %q, got %v\n%s", values, want, err, out)
		}
	}
}

func TestDeployPodValues(t *testing.T) {
	t.Parallel()
	const nodes, job = "StatefulSet/granary", "Job/granary-drain"
	const pod = "spec.template.spec."
	want := func(m manifest, path, want string) {
		t.Helper()
		if got := m.text(path); got != want {
			t.Errorf("%s is %s, want %s", path, got, want)
		}
	}
	o := renderChart(t, "serviceAccount.create=true,serviceAccount.annotations.role=r,podLabels.team=risk,"+
		"podAnnotations.a=b,drain.podLabels.team=ops,drain.podAnnotations.inject=no,"+
		"extraVolumes[0].name=ca,extraVolumes[0].secret.secretName=s,"+
		"extraVolumeMounts[0].name=ca,extraVolumeMounts[0].mountPath=/ca,"+
		"podSecurityContext.runAsUser=null,podSecurityContext.fsGroup=7,securityContext.readOnlyRootFilesystem=false")
	want(o["ServiceAccount/granary"], "metadata.annotations.role", "r")
	want(o[nodes], pod+"serviceAccountName", "granary")
	want(o[job], pod+"serviceAccountName", "<nil>")
	want(o[nodes], "spec.template.metadata.labels.team", "risk")
	want(o[nodes], "spec.template.metadata.annotations.a", "b")
	want(o[nodes], "spec.selector.matchLabels.team", "<nil>")
	want(o[job], "spec.template.metadata.labels.team", "ops")
	want(o[job], "spec.template.metadata.annotations", "map[inject:no]")
	want(o[nodes].named(pod+"volumes", "ca"), "secret.secretName", "s")
	want(o[nodes].named(pod+"containers", "granary").named("volumeMounts", "ca"), "mountPath", "/ca")
	for _, name := range []string{nodes, job} {
		want(o[name], pod+"securityContext.runAsUser", "<nil>")
		want(o[name], pod+"securityContext.fsGroup", "7")
		want(o[name], pod+"securityContext.runAsNonRoot", "true")
		for _, c := range o[name].list(pod + "containers") {
			want(c, "securityContext.readOnlyRootFilesystem", "false")
			want(c, "securityContext.capabilities.drop", "[ALL]")
		}
	}

	o = renderChart(t, "serviceAccount.name=existing,serviceAccount.automountToken=true")
	want(o["ServiceAccount/existing"], "kind", "<nil>")
	want(o[nodes], pod+"serviceAccountName", "existing")
	want(o[job], pod+"serviceAccountName", "existing")
	want(o[nodes], pod+"automountServiceAccountToken", "true")
	want(o["RoleBinding/granary-scale"].list("subjects")[0], "name", "existing")
	want(renderChart(t, "rbac.create=false")["Role/granary-scale"], "kind", "<nil>")

	// helm upgrade --reuse-values renders the chart without the values that the installed one did not have.
	defaults := renderChart(t, "replicas=3")
	o = renderChart(t, "rbac=null,serviceAccount=null,podSecurityContext=null,securityContext=null,podLabels=null,"+
		"podZones=null,extraVolumes=null,extraVolumeMounts=null,drain.podLabels=null,drain.podAnnotations=null,"+
		"drain.jobTimeoutSeconds=null,firstOrdinal=null,restore=null")
	for _, name := range []string{nodes, job} {
		want(o[name], "spec.template", defaults[name].text("spec.template"))
	}
}

func TestDeployNodeDefaults(t *testing.T) {
	t.Parallel()
	defaults := renderChart(t, "")
	wantOutput(t, fmt.Sprint(defaults["ConfigMap/granary"].value), "shutdown_delay: 5s")
	const helmTimeout = 300
	if deadline := defaults["Job/granary-drain"].at("spec.activeDeadlineSeconds").value.(int); deadline >= helmTimeout {
		t.Errorf("the job may run for %d s, which outlasts Helm's default timeout", deadline)
	}
	pod := defaults["StatefulSet/granary"].at("spec.template.spec")
	token := pod.named("volumes", "kubernetes").list("projected.sources")[0].at("serviceAccountToken.expirationSeconds")
	if left := token.value.(int) / 5; left < pod.at("terminationGracePeriodSeconds").value.(int) {
		t.Errorf("a token that is due for renewal has %d s left, which is less than the grace period", left)
	}
	const template = "spec.template"
	scaled := renderChart(t, "replicas=4")
	if scaled["StatefulSet/granary"].text(template) != defaults["StatefulSet/granary"].text(template) {
		t.Error("scaling changes the pod template, which restarts every pod")
	}
	for values, want := range map[string]string{"": "1", "resources.requests.cpu=250m": "250m", "resources=null": "<nil>",
		"resources.limits.cpu=2": "<nil>", "config.cpus=3": "<nil>"} {
		node := renderChart(t, values)["StatefulSet/granary"].named(template+".spec.containers", "granary")
		if got := node.named("env", "GRANARY_CPUS").text("value"); got != want {
			t.Errorf("--set %s: GRANARY_CPUS is %s, want %s", values, got, want)
		}
	}
}

func TestDeployPromQL(t *testing.T) {
	t.Parallel()
	rules := "groups:\n- name: queries\n  rules:\n"
	for i, q := range monitoringQueries(t) {
		rules += fmt.Sprintf("  - {record: q%d, expr: %q}\n", i, strings.ReplaceAll(q.Expr, "$__rate_interval", "1m"))
	}
	queries := filepath.Join(t.TempDir(), "queries.yaml")
	must(t, os.WriteFile(queries, []byte(rules), 0o600))
	runTool(t, "promtool", "check", "rules", "../../deploy/monitoring/alerts.yaml", queries)
	runTool(t, "promtool", "test", "rules", "../../deploy/monitoring/alerts_test.yaml")
}

// TestDeployKEDA checks that a pod without samples counts as being at the threshold, and that no pods are an error.
func TestDeployKEDA(t *testing.T) {
	t.Parallel()
	const test = `
- interval: 1m
  input_series:
  - {series: 'up{job="granary",instance="a"}', values: 1+0x5}
  - {series: 'up{job="granary",instance="b"}', values: 0+0x5}
  - {series: '%s{job="granary",instance="a"}', values: 2+0x5}
  promql_expr_test:
  - {expr: %q, eval_time: 5m, exp_samples: [{labels: "{}", value: 2}]}`
	var example manifest
	text := regexp.MustCompile("apiVersion: keda[^`]*").FindString(monitoringPage(t))
	must(t, yaml.Unmarshal([]byte(text), &example.value))
	tests := "tests:"
	for _, trigger := range example.list("spec.triggers") {
		query := trigger.text("metadata.query")
		tests += fmt.Sprintf(test, regexp.MustCompile(`granary_\w+`).FindString(query),
			query+" - "+trigger.text("metadata.threshold"))
		if trigger.at("metadata.ignoreNullValues").value != "false" {
			t.Errorf("KEDA would take an empty result of %s for 0", query)
		}
	}
	file := filepath.Join(t.TempDir(), "keda.yaml")
	must(t, os.WriteFile(file, []byte(tests), 0o600))
	runTool(t, "promtool", "test", "rules", file)
}

// TestDeployCompose runs the certificate step and validates each node's settings without starting it.
func TestDeployCompose(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	s.install("granary", `exec "$TEST_BINARY" "$@"`)
	text, err := os.ReadFile("../../deploy/compose.yaml")
	must(t, err)
	local := strings.NewReplacer("/etc/granary", s.dir, "/var/lib/granary", s.dir, ":708", ":108").Replace(string(text))
	var compose manifest
	must(t, yaml.Unmarshal([]byte(local), &compose.value))
	certs := compose.list("services.certs.command")[0].value.(string)
	s.run("mkdir certs\n" + certs + "\n" + certs)
	for _, name := range []string{"n0", "n1", "n2"} {
		service, env := compose.at("services."+name), ""
		for key, value := range service.at("environment").value.(map[string]any) {
			env += fmt.Sprintf("%s=%s ", key, value)
		}
		s.run(env + "granary " + service.text("command") + " --print-config >/dev/null")
	}
}
