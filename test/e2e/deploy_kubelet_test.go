//go:build deploy && linux

package e2e

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

const (
	pollInterval = 500 * time.Millisecond
	stepTimeout  = 5 * time.Minute
	// endpointLag is how long the service still sends connections to a pod after its SIGTERM.
	endpointLag = time.Second
	maxLog      = 8 << 10
	// brokenImage has containers that do not start.
	brokenImage = "granary:broken"
)

// kubelet runs the pods of a control plane as local processes, and stands in for the service NAME. It acts only
// during until, on the test's goroutine.
type kubelet struct {
	*localPods
	api  *controlPlane
	pods map[string]*runningPod // by name
	// broken names a pod whose containers do not start.
	broken string
	logs   sync.Map // *output by pod name

	mu        sync.Mutex
	endpoints [maxPods]time.Time // by ordinal, until when a pod gets connections
	served    [maxPods]int       // connections
}

type runningPod struct {
	manifest
	name, uid string
	ordinal   int // -1 for the pod of a job
	process   *process
	started   int // containers, including the init containers
	status    string
	credit    int       // probes that must fail before it is not ready
	killAt    time.Time // zero until the pod is deleted
}

// process is a command that runs in the background.
type process struct {
	*exec.Cmd
	log  *output
	done chan struct{}
}

func startProcess(t *testing.T, name string, cmd *exec.Cmd) *process {
	p := &process{Cmd: cmd, log: &output{}, done: make(chan struct{})}
	cmd.Stderr = p.log
	if cmd.Stdout == nil {
		cmd.Stdout = p.log
	}
	must(t, cmd.Start())
	go func() {
		_ = cmd.Wait()
		close(p.done)
	}()
	t.Cleanup(func() {
		<-p.done // the test's context has ended
		if text := p.log.String(); t.Failed() {
			t.Logf("end of the log of %s:\n%s", name, text[max(0, len(text)-maxLog):])
		}
	})
	return p
}

func (p *process) exited() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

func (p *process) kill() {
	if !p.exited() {
		_ = syscall.Kill(-p.Process.Pid, syscall.SIGKILL)
	}
	<-p.done
}

func newKubelet(t *testing.T) *kubelet {
	k := &kubelet{localPods: newLocalPods(t, ""), pods: map[string]*runningPod{}}
	k.api = startControlPlane(k.shell)
	host, port, _ := net.SplitHostPort(k.api.address)
	k.environ = []string{"KUBERNETES_SERVICE_HOST=" + host, "KUBERNETES_SERVICE_PORT=" + port}
	listener, err := net.Listen("tcp", k.service())
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	go k.serve(listener)
	k.serveLogs()
	return k
}

// serveLogs registers the machine, from which the API server fetches the logs of pods.
func (k *kubelet) serveLogs() {
	mux := http.NewServeMux()
	mux.HandleFunc("/containerLogs/prod/{pod}/", func(w http.ResponseWriter, r *http.Request) {
		log, _ := k.logs.Load(r.PathValue("pod"))
		fmt.Fprint(w, log)
	})
	server := httptest.NewTLSServer(mux)
	k.t.Cleanup(server.Close)
	const node = `{"metadata":{"name":"local"},"status":{"addresses":[{"type":"InternalIP","address":"127.0.0.1"}],
		"daemonEndpoints":{"kubeletEndpoint":{"Port":%d}}}}`
	_, err := k.api.call(http.MethodPost, "/api/v1/nodes", fmt.Sprintf(node, server.Listener.Addr().(*net.TCPAddr).Port))
	must(k.t, err)
}

// until runs the pods until a condition holds.
func (k *kubelet) until(what string, condition func() bool) {
	k.t.Helper()
	start := time.Now()
	for k.sync(); !condition(); k.sync() {
		if time.Since(start) > stepTimeout {
			status, _ := k.admin("status")
			k.t.Fatalf("still waiting for: %s\n%s%s", what, status, k.api.kubectl("get pods,events"))
		}
		time.Sleep(pollInterval)
	}
	k.t.Logf("%s after %v", what, time.Since(start).Round(time.Second))
}

func (k *kubelet) sync() {
	for _, m := range k.api.get(coreAPI + "pods").list("items") {
		name, uid := m.text("metadata.name"), m.text("metadata.uid")
		if p := k.pods[name]; p == nil || p.uid != uid {
			k.bind(name, uid)
		}
		p := k.pods[name]
		p.manifest = m
		if m.at("metadata.deletionTimestamp").value == nil {
			k.runPod(p)
		} else {
			k.terminate(p)
		}
	}
}

// bind assigns a pod to a machine. Otherwise it would be deleted without a grace period.
func (k *kubelet) bind(name, uid string) {
	ordinal, err := strconv.Atoi(strings.TrimPrefix(name, "granary-"))
	if err != nil {
		ordinal = -1
	}
	k.pods[name] = &runningPod{name: name, uid: uid, ordinal: ordinal}
	binding := fmt.Sprintf(`{"metadata":{"name":%q},"target":{"name":"local"}}`, name)
	_, err = k.api.call(http.MethodPost, coreAPI+"pods/"+name+"/binding", binding)
	must(k.t, err)
}

func (k *kubelet) runPod(p *runningPod) {
	containers := append(p.list("spec.initContainers"), p.list("spec.containers")...)
	switch {
	case p.name == k.broken || containers[0].text("image") == brokenImage:
		if p.process != nil {
			p.process.kill()
		}
		p.process, p.started, p.credit = nil, 0, 0
		k.report(p, "Running", false)
	case p.process != nil && !p.process.exited():
		k.report(p, "Running", p.ordinal >= 0 && k.ready(p))
	case p.process != nil && !p.process.ProcessState.Success() && p.ordinal < 0:
		k.report(p, "Failed", false)
	case p.process != nil && !p.process.ProcessState.Success():
		k.t.Fatalf("a container of %s failed: %v", p.name, p.process.ProcessState)
	case p.started < len(containers):
		k.startContainer(p, containers[p.started])
		p.started++
	default:
		k.report(p, "Succeeded", false)
	}
}

func (k *kubelet) ready(p *runningPod) bool {
	const failureThreshold = 3 // Kubernetes' default
	p.credit--
	if k.probe("readinessProbe", p.ordinal) {
		p.credit = failureThreshold
	}
	return p.credit > 0
}

func (k *kubelet) startContainer(p *runningPod, container manifest) {
	k.objects["ConfigMap/granary"] = k.api.get(coreAPI + "configmaps/granary")
	ip := ""
	if p.ordinal >= 0 {
		ip = k.ips[p.ordinal]
	}
	k.attach(p, container)
	cmd := k.container(p.at("spec"), container, p.name, ip)
	for _, m := range container.list("volumeMounts") {
		for _, source := range p.named("spec.volumes", m.text("name")).list("projected.sources") {
			for name, text := range k.project(p, source) {
				must(k.t, os.WriteFile(filepath.Join(k.dir, p.name, m.text("mountPath"), name), []byte(text), 0o600))
			}
		}
	}
	p.process = startProcess(k.t, p.name, cmd)
	k.logs.Store(p.name, p.process.log)
}

// attach links the mounts of claims to directories that last as long as the claims.
func (k *kubelet) attach(p *runningPod, container manifest) {
	for _, m := range container.list("volumeMounts") {
		claim, ok := p.named("spec.volumes", m.text("name")).at("persistentVolumeClaim.claimName").value.(string)
		if !ok {
			continue
		}
		volume := filepath.Join(k.dir, "volumes", k.api.get(coreAPI+"persistentvolumeclaims/"+claim).text("metadata.uid"))
		mount := filepath.Join(k.dir, p.name, m.text("mountPath"))
		must(k.t, os.MkdirAll(volume, 0o700))
		must(k.t, os.MkdirAll(filepath.Dir(mount), 0o700))
		must(k.t, os.RemoveAll(mount))
		must(k.t, os.Symlink(volume, mount))
	}
}

// project returns the files of a projected volume's source, unless that is a secret.
func (k *kubelet) project(p *runningPod, source manifest) map[string]string {
	files := map[string]string{}
	if name, ok := source.at("serviceAccountToken.path").value.(string); ok {
		request := fmt.Sprintf(`{"spec":{"boundObjectRef":{"apiVersion":"v1","kind":"Pod","name":%q}}}`, p.name)
		path := coreAPI + "serviceaccounts/" + p.text("spec.serviceAccountName") + "/token"
		token, err := k.api.call(http.MethodPost, path, request)
		must(k.t, err)
		files[name] = token.text("status.token")
	}
	if name, ok := source.at("configMap.name").value.(string); ok {
		for key, text := range k.api.get(coreAPI + "configmaps/" + name).at("data").value.(map[string]any) {
			files[key] = text.(string)
		}
	}
	for _, item := range source.list("downwardAPI.items") {
		files[item.text("path")] = p.text(item.text("fieldRef.fieldPath"))
	}
	return files
}

func (k *kubelet) report(p *runningPod, phase string, ready bool) {
	condition := map[bool]string{true: "True", false: "False"}[ready]
	if p.status == phase+condition {
		return
	}
	p.status = phase + condition
	if ready {
		k.route(p, time.Hour)
	} else {
		k.route(p, 0)
	}
	containers := ""
	if phase == "Failed" {
		containers = fmt.Sprintf(`{"name":%q,"state":{"terminated":{"exitCode":%d}}}`,
			p.list("spec.containers")[0].text("name"), p.process.ProcessState.ExitCode())
	}
	const status = `{"status":{"phase":%q,"containerStatuses":[%s],
		"conditions":[{"type":"Ready","status":%q,"lastTransitionTime":%q}]}}`
	_, err := k.api.call(http.MethodPatch, coreAPI+"pods/"+p.name+"/status",
		fmt.Sprintf(status, phase, containers, condition, time.Now().Format(time.RFC3339)))
	must(k.t, err)
}

// terminate sends SIGTERM, and SIGKILL when the grace period ends. It then removes the pod.
func (k *kubelet) terminate(p *runningPod) {
	running := p.process != nil && !p.process.exited()
	switch {
	case running && p.killAt.IsZero():
		grace := p.at("metadata.deletionGracePeriodSeconds").value.(float64)
		p.killAt = time.Now().Add(time.Duration(grace) * time.Second)
		if p.status == "RunningTrue" {
			k.route(p, endpointLag)
		}
		_ = p.process.Process.Signal(syscall.SIGTERM)
	case running && time.Now().After(p.killAt):
		k.t.Errorf("%s outlasted its grace period", p.name)
		p.process.kill()
	case !running:
		if p.ordinal >= 0 && p.process != nil && !p.process.ProcessState.Success() {
			k.t.Errorf("%s did not stop cleanly: %v", p.name, p.process.ProcessState)
		}
		p.process = nil
		k.route(p, 0)
		options := fmt.Sprintf(`{"gracePeriodSeconds":0,"preconditions":{"uid":%q}}`, p.uid)
		_, _ = k.api.call(http.MethodDelete, coreAPI+"pods/"+p.name, options) // the next sync would try again
	}
}

func (k *kubelet) service() string { return k.prefix + "080" }

// route makes the service send connections to a pod for the given time.
func (k *kubelet) route(p *runningPod, d time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if p.ordinal >= 0 {
		k.endpoints[p.ordinal] = time.Now().Add(d)
	}
}

// pick returns the address of the endpoint that has had the fewest connections, or "".
func (k *kubelet) pick() string {
	k.mu.Lock()
	defer k.mu.Unlock()
	best := -1
	for i, until := range k.endpoints {
		if time.Now().Before(until) && (best < 0 || k.served[i] < k.served[best]) {
			best = i
		}
	}
	if best < 0 {
		return ""
	}
	k.served[best]++
	return k.ips[best] + strings.TrimPrefix(k.service(), "127.0.0.1")
}

func (k *kubelet) allServed() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return !slices.Contains(k.served[:], 0)
}

func (k *kubelet) serve(listener net.Listener) {
	for {
		client, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer client.Close()
			pod, err := net.Dial("tcp", k.pick())
			if err != nil {
				return
			}
			go func() {
				_, _ = io.Copy(pod, client)
				pod.Close()
			}()
			_, _ = io.Copy(client, pod)
		}()
	}
}
