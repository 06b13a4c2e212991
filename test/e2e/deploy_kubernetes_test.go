//go:build deploy && linux

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// previousRelease is the commit of the chart that must upgrade to this one.
const previousRelease = "7b8da649"

// TestDeployKubernetes runs the chart against Kubernetes' API server and controllers. Each step needs those before it.
func TestDeployKubernetes(t *testing.T) {
	k := newKubelet(t)
	k.upgradeFromPreviousChart()
	k.checkPermissions()
	k.validateAutoscaler()

	stopLoad := k.startLoad()
	k.scaleOutAndIn()
	k.upgrade("--set config.log.format=text")
	k.settle(1, 2, 3)
	stopLoad()

	k.upgradeBesideDeadPod()
	k.removeDeadPod()

	t.Log("below the replication factor, pods just stop")
	k.scale(0)
	k.until("no pods", k.noPods)
	k.scale(3)
	k.settle(1, 2, 3)
	k.finish(k.helm("uninstall granary"))
	k.until("no pods", k.noPods)
}

func (k *kubelet) upgradeFromPreviousChart() {
	runTool(k.t, "git", "-C", "../..", "archive", "--output", k.dir+"/old.tar", previousRelease, "deploy/helm")
	k.run("tar -xf old.tar")
	k.createSecrets()
	k.finish(k.helm("install granary deploy/helm/granary --set config.shards=4,minReadySeconds=0"))
	k.settle(1, 2, 3)
	k.upgrade("--set config.max_connection_age=5s")
	k.settle(1, 2, 3)
}

func (k *kubelet) createSecrets() {
	for name, files := range chartSecrets {
		k.api.kubectl("create secret generic " + name + " --from-file=certs/" + strings.Join(files, ",certs/"))
	}
}

func (k *kubelet) checkPermissions() {
	for request, want := range map[string]string{
		"get statefulset/granary --subresource=scale": "no", "update statefulset/granary --subresource=scale": "no",
		"get statefulset/granary": "yes", "patch statefulset/granary": "no", "get statefulset/other": "no",
	} {
		out, _ := k.api.tool("kubectl", "auth can-i --as=system:serviceaccount:prod:default "+request).Output()
		if got := strings.TrimSpace(string(out)); got != want {
			k.t.Errorf("can a pod %s? %s, want %s", request, got, want)
		}
	}
}

func (k *kubelet) validateAutoscaler() {
	page, err := os.ReadFile("../../docs/operations/monitoring.md")
	must(k.t, err)
	example := regexp.MustCompile("apiVersion: autoscaling/v2[^`]*").Find(page)
	must(k.t, os.WriteFile(k.dir+"/hpa.yaml", example, 0o600))
	k.api.kubectl("create --dry-run=server --validate=strict --filename=hpa.yaml")
}

func (k *kubelet) scaleOutAndIn() {
	k.scale(6)
	k.settle(1, 2, 3, 4, 5, 6)
	k.until("every pod has replicas and has served the load generator", func() bool {
		return k.allServed() && !slices.ContainsFunc(k.nodes(), func(n manifest) bool {
			held, _ := n.at("shardsHeld").value.(float64)
			return held == 0
		})
	})
	k.upgrade("")
	k.wantSize(6)

	leaving := []*process{k.pods["granary-3"].process, k.pods["granary-4"].process, k.pods["granary-5"].process}
	k.scale(3)
	k.settle(1, 2, 3)
	for _, p := range leaving {
		wantOutput(k.t, p.log.String(), "this node is drained and has left the cluster")
	}
}

func (k *kubelet) upgradeBesideDeadPod() {
	k.breakPod("granary-0")
	helm := k.startUpgrade("")
	k.until("the job holds back the upgrade", func() bool {
		if helm.exited() {
			k.t.Fatal("the upgrade did not wait")
		}
		return k.logged("waiting until the cluster can spare a pod")
	})
	k.api.kubectl("delete pod granary-2 --wait=false")
	k.until("a deleted pod waits", func() bool { return k.logged("a shard would lose its quorum") })
	k.until("a write", func() bool {
		_, err := k.admin(`ask probe/a Append '{"value":1}'`)
		return err == nil
	})
	if p := k.pods["granary-2"]; p.killAt.IsZero() || p.process == nil || p.process.exited() {
		k.t.Fatal("the deleted pod has stopped")
	}
	k.broken = ""
	k.finish(helm)
	k.settle(1, 2, 3)
}

// removeDeadPod scales out with Helm on a retained volume, and then removes a pod that cannot drain itself.
func (k *kubelet) removeDeadPod() {
	args := "--set replicas=4"
	if !strings.HasPrefix(runTool(k.t, "helm", "version", "--short"), "v3.") {
		args += " --force-conflicts" // kubectl scale owns the field
	}
	k.upgrade(args)
	k.settle(1, 2, 3, 7)
	if aside := glob(k.dir + "/*/var/lib/granary/removed-*"); len(aside) != 1 {
		k.t.Errorf("want only the drained directory moved aside, got %v", aside)
	}
	k.breakPod("granary-3")
	k.scale(3)
	k.settle(1, 2, 3)
}

func (k *kubelet) breakPod(name string) {
	k.broken = name
	k.until(name+" is down", func() bool {
		return slices.ContainsFunc(k.nodes(), func(n manifest) bool {
			return n.text("name") == name && n.text("status") == "down"
		})
	})
}

// startLoad runs the load generator through the service. The result stops it, and checks that no call has failed and
// that every event is stored once.
func (k *kubelet) startLoad() (stop func()) {
	cmd, stdout := k.command("granary", "load", "run", "transactions", "--for=1h", "--rate=20", "--batch=2",
		"--streams=2", "--customers=50", "--terminals=50", "--asks=20", "--multiplex", "--timeout=1m", "-o=json",
		"--certs-dir="+k.dir+"/certs", "--target="+k.service()), &output{}
	cmd.Stdout = stdout
	load := startProcess(k.t, "load generator", cmd)
	k.until("the load has begun", func() bool {
		out, err := k.admin("grain ls account -o json")
		return err == nil && out != ""
	})
	return func() {
		must(k.t, load.Process.Signal(os.Interrupt))
		k.until("the ledger is checked", load.exited)
		var result manifest
		must(k.t, json.Unmarshal([]byte(stdout.String()), &result.value))
		for _, path := range []string{"load.acknowledged", "asks.answered", "ledger.checked"} {
			n, _ := result.at(path).value.(float64)
			k.t.Logf("%s: %v", path, n)
			if n == 0 {
				k.t.Errorf("%s is 0", path)
			}
		}
		for _, path := range []string{"load.refused", "load.unknown", "ledger.missing", "ledger.twice",
			"ledger.out_of_order", "ledger.passed_missing", "ledger.passed_twice", "ledger.wrong_states"} {
			if got := result.text(path); got != "0" {
				k.t.Errorf("%s is %s", path, got)
			}
		}
		if result.text("asks.answered") != result.text("asks.asked") {
			k.t.Errorf("calls have failed: %s", result.text("asks"))
		}
	}
}

func (k *kubelet) scale(n int) { k.api.kubectl(fmt.Sprint("scale statefulset granary --replicas=", n)) }

func (k *kubelet) wantSize(n int) {
	k.t.Helper()
	if got := k.api.get(statefulSetAPI).text("spec.replicas"); got != fmt.Sprint(n) {
		k.t.Fatalf("the StatefulSet has %s pods, want %d", got, n)
	}
}

func (k *kubelet) helm(args string) *process {
	return startProcess(k.t, "helm "+args, k.api.tool("helm", args))
}

// chart returns the path of the current chart, relative to the test's directory.
func (k *kubelet) chart() string {
	chart, err := filepath.Abs(chartDir)
	must(k.t, err)
	if err := os.Symlink(chart, k.dir+"/chart"); !os.IsExist(err) {
		must(k.t, err)
	}
	return "chart/"
}

func (k *kubelet) startUpgrade(args string) *process {
	return k.helm("upgrade granary " + k.chart() + " --reuse-values " + args)
}

func (k *kubelet) upgrade(args string) {
	k.t.Helper()
	k.finish(k.startUpgrade(args))
}

func (k *kubelet) finish(p *process) {
	k.t.Helper()
	k.until(strings.Join(p.Args[:2], " ")+" has ended", p.exited)
	if !p.ProcessState.Success() {
		k.t.Fatalf("%v\n%s", p.Args, p.log)
	}
}

func (k *kubelet) logged(text string) bool {
	for _, p := range k.pods {
		if p.process != nil && strings.Contains(p.process.log.String(), text) {
			return true
		}
	}
	return false
}

func (k *kubelet) noPods() bool { return len(k.api.get(coreAPI+"pods").list("items")) == 0 }

// nodes returns the members as granary-1 lists them, or none if it does not answer.
func (k *kubelet) nodes() (nodes []manifest) {
	out, _ := k.admin("node ls -o json")
	for line := range strings.Lines(out) {
		var m manifest
		if json.Unmarshal([]byte(line), &m.value) == nil {
			nodes = append(nodes, m)
		}
	}
	return nodes
}

// settle waits until the StatefulSet has reached its goal, and the cluster is healthy with the given members. A node
// that was drained returns with a new id.
func (k *kubelet) settle(ids ...int) {
	k.t.Helper()
	k.until(fmt.Sprint("a healthy cluster of the members ", ids), func() bool {
		set := k.api.get(statefulSetAPI)
		for _, count := range []string{"replicas", "readyReplicas", "updatedReplicas"} {
			if set.text("status."+count) != fmt.Sprint(len(ids)) {
				return false
			}
		}
		stopping := func(pod manifest) bool { return pod.at("metadata.deletionTimestamp").value != nil }
		if set.text("status.observedGeneration") != set.text("metadata.generation") ||
			slices.ContainsFunc(k.api.get(coreAPI+"pods").list("items"), stopping) {
			return false
		}
		hasID := func(n manifest, id int) bool { return n.text("id") == fmt.Sprint(id) }
		if !slices.EqualFunc(k.nodes(), ids, hasID) {
			return false
		}
		_, err := k.admin("status")
		return err == nil
	})
}
