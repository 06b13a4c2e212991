//go:build deploy && linux

package e2e

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// TestDeployOperations installs the chart with ordinals from 1, and repairs the release as the manual describes. Each
// step needs those before it.
func TestDeployOperations(t *testing.T) {
	k := newKubelet(t)
	k.createSecrets()
	k.finish(k.helm("install granary " + k.chart() + " --wait --set config.shards=2,minReadySeconds=0,firstOrdinal=1"))
	k.settle(1, 2, 3)
	k.appendValue(111111)
	k.succeed("backup create " + k.dir + "/backups")
	k.appendValue(222222)

	k.rollBackAfterScaling()
	k.replaceVolume()
	wantOutput(t, k.succeed("grain get probe/a -o json"), "111111", "222222")

	wantOutput(t, k.follow("Restore a backup"), "restored")
	k.settle(1, 2, 3)
	if state := k.succeed("grain get probe/a -o json"); !strings.Contains(state, "111111") ||
		strings.Contains(state, "222222") {
		t.Errorf("want only the value from before the backup, got %s", state)
	}

	k.deleteAllPods()
	k.resizeFromZero()
	k.api.kubectl("delete namespace prod --wait=false")
	k.until("no pods", k.noPods)
}

func (k *kubelet) rollBackAfterScaling() {
	k.scale(4)
	k.settle(1, 2, 3, 4)
	k.upgrade("--set image=" + brokenImage + " --no-hooks")
	k.until("the broken image has cost a node", func() bool {
		return slices.ContainsFunc(k.nodes(), func(n manifest) bool { return n.text("status") == "down" })
	})

	for args, cause := range map[string]string{
		"--set image=granary:next,drain.jobTimeoutSeconds=1": "the cluster cannot spare a pod after 1 s",
		"--set firstOrdinal=4":                               "firstOrdinal must be 1",
		"--set restore={backups}":                            "restore is only for helm template",
	} {
		helm := k.startUpgrade(args)
		k.until("a refused upgrade", helm.exited)
		wantOutput(k.t, helm.log.String(), "UPGRADE FAILED", cause)
	}

	k.finish(k.helm("rollback granary 1"))
	k.awaitJob("granary-size-1")
	k.wantSize(4)
	k.settle(1, 2, 3, 4)
}

func (k *kubelet) replaceVolume() {
	var ids []int
	for _, n := range k.nodes() {
		id, err := strconv.Atoi(n.text("id"))
		must(k.t, err)
		if n.text("name") != "granary-2" {
			ids = append(ids, id)
		}
	}
	k.follow("Replace a lost volume")
	k.settle(append(ids, 5)...)
}

// deleteAllPods checks that the pods of a living StatefulSet stop in turn.
func (k *kubelet) deleteAllPods() {
	old := []*process{k.pods["granary-1"].process, k.pods["granary-2"].process, k.pods["granary-3"].process}
	k.api.kubectl("delete pods -l app.kubernetes.io/component=node --wait=false")
	k.until("all pods have stopped", func() bool {
		running := 0
		for _, name := range []string{"granary-1", "granary-2", "granary-3"} {
			if p := k.pods[name].process; p != nil && !p.exited() {
				running++
			}
		}
		if running < 2 {
			k.t.Fatal("two of three pods are down at once")
		}
		return !slices.ContainsFunc(old, func(p *process) bool { return !p.exited() })
	})
	k.settle(1, 2, 3)
}

func (k *kubelet) resizeFromZero() {
	k.scale(0)
	k.upgrade("--set replicas=4 --no-hooks")
	k.until("the job has applied replicas", func() bool { return k.api.get(statefulSetAPI).text("spec.replicas") == "4" })
	k.settle(1, 2, 3, 4)
}

func (k *kubelet) awaitJob(name string) {
	k.until(name+" has succeeded", func() bool {
		return k.api.get("/apis/batch/v1/namespaces/prod/jobs/"+name).text("status.succeeded") == "1"
	})
}

// follow runs the commands of a section of the manual, and returns their output.
func (k *kubelet) follow(heading string) string {
	page, err := os.ReadFile("../../docs/operations/deployment.md")
	must(k.t, err)
	_, section, found := strings.Cut(string(page), "\n### "+heading+"\n")
	if !found {
		k.t.Fatalf("the manual has no section %q", heading)
	}
	cmd := tracedBash(k.t.Context(), fencedBlock.FindStringSubmatch(section)[3])
	cmd.Dir, cmd.Env, cmd.WaitDelay = "../..", append(k.api.toolEnv(), "BACKUP="+k.dir+"/backups"), 5*time.Second
	p := startProcess(k.t, heading, cmd)
	k.finish(p)
	return p.log.String()
}

func (k *kubelet) succeed(args string) string {
	k.t.Helper()
	out, err := k.admin(args)
	if err != nil {
		k.t.Fatalf("granary %s: %v\n%s", args, err, out)
	}
	return out
}

func (k *kubelet) appendValue(n int) { k.succeed(fmt.Sprintf(`ask probe/a Append '{"value":%d}'`, n)) }
