//go:build deploy && linux

package e2e

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/test/testkit"
)

// manifest is a decoded YAML value.
type manifest struct{ value any }

func (m manifest) at(path string) manifest {
	for key := range strings.SplitSeq(path, ".") {
		fields, _ := m.value.(map[string]any)
		m.value = fields[key]
	}
	return m
}

func (m manifest) text(path string) string { return fmt.Sprint(m.at(path).value) }

func (m manifest) list(path string) (all []manifest) {
	values, _ := m.at(path).value.([]any)
	for _, v := range values {
		all = append(all, manifest{v})
	}
	return all
}

func (m manifest) named(path, name string) manifest {
	for _, item := range m.list(path) {
		if item.text("name") == name {
			return item
		}
	}
	return manifest{}
}

// renderChart returns the chart's objects by kind/name.
func renderChart(t *testing.T, values string) map[string]manifest {
	objects := map[string]manifest{}
	text := runTool(t, "helm", "template", "granary", chartDir, "--namespace", "prod", "--set", values)
	for decoder := yaml.NewDecoder(strings.NewReader(text)); ; {
		var m manifest
		err := decoder.Decode(&m.value)
		if errors.Is(err, io.EOF) {
			return objects
		}
		must(t, err)
		objects[m.text("kind")+"/"+m.text("metadata.name")] = m
	}
}

// localPods runs the containers of a rendered chart as processes. Mounts become directories, each pod gets a loopback
// IP, and a pod's DNS name becomes the IP that it has when the container starts.
type localPods struct {
	*shell
	objects map[string]manifest
	environ []string        // overrides the variables of each container
	ips     [maxPods]string // by ordinal
	running [maxPods]*exec.Cmd
}

const (
	maxPods = 6
	spareIP = "127.0.0.8"
)

// chartSecrets are the secrets that docs/operations/deployment.md creates.
var chartSecrets = map[string][]string{
	"granary-tls": {"ca.crt", "node.crt", "node.key", "gossip.key"},
}

func newLocalPods(t *testing.T, values string) *localPods {
	k := &localPods{shell: newShell(t), objects: renderChart(t, values)}
	k.environ = []string{"GRANARY_KUBERNETES_DIR="} // there is no API server
	for i := range k.ips {
		k.ips[i] = fmt.Sprint("127.0.0.", i+2)
	}
	k.install("granary", `exec "$TEST_BINARY" "$@"`)
	k.run("granary cert init certs --hosts 127.0.0.1," + spareIP + "," + strings.Join(k.ips[:], ","))
	return k
}

func (k *localPods) nodeSpec() manifest {
	return k.objects["StatefulSet/granary"].at("spec.template.spec")
}

// localize rewrites the paths and addresses that a pod sees.
func (k *localPods) localize(text, pod, ip string) string {
	root := filepath.Join(k.dir, pod)
	pairs := []string{"/var/lib/", root + "/var/lib/", "/etc/", root + "/etc/", "0.0.0.0", ip,
		":708", strings.TrimPrefix(k.prefix, "127.0.0.1") + "08"}
	service := k.objects["StatefulSet/granary"].text("spec.serviceName")
	for i, ip := range k.ips {
		pairs = append(pairs, fmt.Sprintf("granary-%d.%s.prod.svc.cluster.local", i, service), ip)
	}
	text = strings.NewReplacer(pairs...).Replace(text)
	if address := regexp.MustCompile(`[a-z][\w.-]*:\d{4,}`).FindString(text); address != "" {
		k.t.Fatalf("%s is not the address of a pod", address)
	}
	return text
}

func (k *localPods) mount(volume manifest, dir, pod, ip string) {
	must(k.t, os.MkdirAll(dir, 0o700))
	files, _ := k.objects["ConfigMap/"+volume.text("configMap.name")].at("data").value.(map[string]any)
	for name, text := range files {
		must(k.t, os.WriteFile(filepath.Join(dir, name), []byte(k.localize(text.(string), pod, ip)), 0o600))
	}
	for _, source := range volume.list("projected.sources") {
		for _, name := range chartSecrets[source.text("secret.name")] {
			if err := os.Symlink(filepath.Join(k.dir, "certs", name), filepath.Join(dir, name)); !os.IsExist(err) {
				must(k.t, err)
			}
		}
	}
}

// command prepares a process that finds granary on its PATH.
func (k *localPods) command(args ...string) *exec.Cmd {
	binary, err := os.Executable()
	must(k.t, err)
	if args[0] == "granary" {
		args[0] = binary
	}
	cmd := exec.CommandContext(k.t.Context(), args[0], args[1:]...)
	cmd.Env = []string{asNode + "=demo", "TEST_BINARY=" + binary, "PATH=" + k.bin + ":" + os.Getenv("PATH")}
	cmd.SysProcAttr, cmd.WaitDelay = &syscall.SysProcAttr{Setpgid: true}, 5*time.Second
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}

func (k *localPods) container(spec, container manifest, pod, ip string) *exec.Cmd {
	for _, m := range container.list("volumeMounts") {
		k.mount(spec.named("volumes", m.text("name")), filepath.Join(k.dir, pod, m.text("mountPath")), pod, ip)
	}
	var args, references []string
	for _, arg := range container.list("command") {
		args = append(args, k.localize(arg.value.(string), pod, ip))
	}
	cmd, fields := k.command(args...), map[string]string{"metadata.name": pod, "status.podIP": ip}
	fields["metadata.labels['topology.kubernetes.io/zone']"] = map[string]string{"granary-0": "labeled"}[pod]
	for _, env := range container.list("env") {
		value, ok := fields[env.text("valueFrom.fieldRef.fieldPath")]
		if !ok {
			value, _ = env.at("value").value.(string)
			value = strings.NewReplacer(references...).Replace(value)
		}
		references = append(references, "$("+env.text("name")+")", value)
		cmd.Env = append(cmd.Env, env.text("name")+"="+k.localize(value, pod, ip))
	}
	cmd.Env = append(cmd.Env, k.environ...)
	return cmd
}

func (k *localPods) start(ordinals ...int) {
	for _, i := range ordinals {
		spec, pod, log := k.nodeSpec(), "granary-"+strconv.Itoa(i), &output{}
		cmd := k.container(spec, spec.list("containers")[0], pod, k.ips[i])
		cmd.Stderr, k.running[i] = log, cmd
		must(k.t, cmd.Start())
		k.t.Cleanup(func() {
			if _ = cmd.Wait(); k.t.Failed() {
				k.t.Logf("%s:\n%s", pod, log)
			}
		})
	}
}

func (k *localPods) stop(ordinal int) {
	must(k.t, k.running[ordinal].Process.Signal(syscall.SIGTERM))
	must(k.t, k.running[ordinal].Wait())
}

func (k *localPods) probe(name string, ordinal int) bool {
	container := k.nodeSpec().list("containers")[0]
	get := container.at(name + ".httpGet")
	port := container.named("ports", get.text("port")).text("containerPort")
	url := get.text("scheme") + "://" + k.localize(k.ips[ordinal]+":"+port, "", "") + get.text("path")
	status, _ := httpGet(trustCA(k.t, k.dir+"/certs"), url)
	return status == http.StatusOK
}

func (k *localPods) await(probe string, ordinals ...int) {
	k.t.Helper()
	for _, i := range ordinals {
		testkit.Eventually(k.t, fmt.Sprint(probe, " of pod ", i), func() bool { return k.probe(probe, i) })
	}
}

// drainHook runs the job that precedes an upgrade.
func (k *localPods) drainHook() (string, error) {
	spec := k.objects["Job/granary-drain"].at("spec.template.spec")
	out, err := k.container(spec, spec.list("containers")[0], "drain", "").CombinedOutput()
	return string(out), err
}

// admin runs a CLI command against pod 1.
func (k *localPods) admin(args string) (string, error) {
	out, err := k.command("sh", "-c", fmt.Sprintf("granary %s --certs-dir %s/certs --target %s",
		args, k.dir, k.localize(k.ips[1]+":7080", "", ""))).CombinedOutput()
	return string(out), err
}
