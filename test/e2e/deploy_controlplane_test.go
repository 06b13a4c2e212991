//go:build deploy && linux

package e2e

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// controlPlane is etcd, an API server and Kubernetes' controllers on loopback. It has no scheduler and no kubelet.
type controlPlane struct {
	*shell
	address, token, kubeconfig string
	client                     http.Client
	daemons                    []*process
}

const kubeconfig = `
apiVersion: v1
kind: Config
clusters: [{name: test, cluster: {server: "https://%s", certificate-authority: %q}}]
users: [{name: test, user: {token: %q}}]
contexts: [{name: test, context: {cluster: test, user: test, namespace: prod}}]
current-context: test
`

func startControlPlane(s *shell) *controlPlane {
	c := &controlPlane{shell: s, address: s.prefix + "443", token: rand.Text(), kubeconfig: s.dir + "/kubeconfig"}
	dir := s.dir + "/apiserver"
	s.run("granary cert init apiserver --hosts 127.0.0.1")
	must(s.t, os.WriteFile(dir+"/tokens", []byte(c.token+",admin,admin,system:masters\n"), 0o600))
	must(s.t, os.WriteFile(c.kubeconfig, fmt.Appendf(nil, kubeconfig, c.address, dir+"/ca.crt", c.token), 0o600))
	c.writeSigningKey(dir + "/tokens.key")
	c.client = http.Client{Timeout: time.Minute, Transport: &http.Transport{TLSClientConfig: c.trust()}}
	s.t.Cleanup(c.client.CloseIdleConnections)

	etcd, peer := "http://"+s.prefix+"379", "http://"+s.prefix+"390"
	c.daemon("etcd", "--data-dir="+s.dir+"/etcd", "--unsafe-no-fsync", "--log-level=error",
		"--listen-client-urls="+etcd, "--advertise-client-urls="+etcd,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=default="+peer)
	c.daemon("kube-apiserver", "--etcd-servers="+etcd, "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1",
		"--secure-port="+strings.TrimPrefix(c.address, "127.0.0.1:"), "--endpoint-reconciler-type=none",
		"--tls-cert-file="+dir+"/node.crt", "--tls-private-key-file="+dir+"/node.key",
		"--token-auth-file="+dir+"/tokens", "--authorization-mode=RBAC", "--service-cluster-ip-range=10.0.0.0/24",
		"--kubelet-preferred-address-types=InternalIP",
		"--service-account-issuer=https://"+c.address, "--service-account-key-file="+dir+"/tokens.key",
		"--service-account-signing-key-file="+dir+"/tokens.key")
	c.await("/readyz")
	c.daemon("kube-controller-manager", "--kubeconfig="+c.kubeconfig, "--secure-port=0", "--leader-elect=false",
		"--root-ca-file="+dir+"/ca.crt",
		"--controllers=statefulset,job,serviceaccount,root-ca-cert-publisher,garbagecollector,pvc-protection,namespace")
	c.kubectl("create namespace prod")
	c.kubectl("label namespace prod pod-security.kubernetes.io/enforce=restricted")
	c.await(coreAPI + "serviceaccounts/default")
	c.await(coreAPI + "configmaps/kube-root-ca.crt")
	return c
}

func (c *controlPlane) trust() *tls.Config { return trustCA(c.t, c.dir+"/apiserver") }

func (c *controlPlane) writeSigningKey(path string) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(c.t, err)
	der, err := x509.MarshalECPrivateKey(key)
	must(c.t, err)
	must(c.t, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der}), 0o600))
}

// daemon runs a program until the test ends.
func (c *controlPlane) daemon(name string, args ...string) {
	needTool(c.t, name)
	cmd := exec.CommandContext(c.t.Context(), name, args...)
	cmd.Env, cmd.SysProcAttr = []string{}, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	c.daemons = append(c.daemons, startProcess(c.t, name, cmd))
}

// Paths of the test's namespace.
const (
	coreAPI        = "/api/v1/namespaces/prod/"
	statefulSetAPI = "/apis/apps/v1/namespaces/prod/statefulsets/granary"
)

// call sends a request as the administrator.
func (c *controlPlane) call(method, path, body string) (m manifest, err error) {
	request, err := http.NewRequest(method, "https://"+c.address+path, strings.NewReader(body))
	must(c.t, err)
	request.Header.Set("Authorization", "Bearer "+c.token)
	request.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}
	response, err := c.client.Do(request)
	if err != nil {
		return m, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode >= 300 {
		return m, fmt.Errorf("%s %s: %s: %s (%w)", method, path, response.Status, text, err)
	}
	if bytes.HasPrefix(text, []byte("{")) {
		err = json.Unmarshal(text, &m.value)
	}
	return m, err
}

func (c *controlPlane) get(path string) manifest {
	c.t.Helper()
	m, err := c.call(http.MethodGet, path, "")
	must(c.t, err)
	return m
}

func (c *controlPlane) await(path string) {
	c.t.Helper()
	for start := time.Now(); ; time.Sleep(pollInterval) {
		_, err := c.call(http.MethodGet, path, "")
		if err == nil {
			return
		}
		if time.Since(start) > stepTimeout || slices.ContainsFunc(c.daemons, (*process).exited) {
			c.t.Fatal(err)
		}
	}
}

// tool prepares kubectl or helm so that it knows no other cluster and keeps no state outside the test.
func (c *controlPlane) tool(name, args string) *exec.Cmd {
	needTool(c.t, name)
	cmd := exec.CommandContext(c.t.Context(), name, strings.Fields(args)...)
	cmd.Dir, cmd.Env = c.dir, c.toolEnv()
	return cmd
}

func (c *controlPlane) toolEnv() []string {
	return []string{"KUBECONFIG=" + c.kubeconfig, "HOME=" + filepath.Join(c.dir, "home"), "PATH=" + os.Getenv("PATH")}
}

func (c *controlPlane) kubectl(args string) string {
	c.t.Helper()
	out, err := c.tool("kubectl", args).CombinedOutput()
	if err != nil {
		c.t.Fatalf("kubectl %s: %v\n%s", args, err, out)
	}
	return string(out)
}
