package statefulset

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

const (
	requestTimeout = 5 * time.Second
	maxResponse    = 4 << 20
)

// spec is the part of a StatefulSet that determines its pods. The subresource scale lacks the first ordinal.
type spec struct {
	Replicas int
	Ordinals struct{ Start int }
}

// Client reads the StatefulSet that a pod belongs to.
type Client struct {
	dir, url  string
	pod, name string
}

// NewClient returns the client of a pod. dir has the files of a service account: token, ca.crt and namespace. The
// API server's address comes from the variables that Kubernetes sets in every container.
func NewClient(dir, pod string, getenv func(string) string) (*Client, error) {
	name, _, ok := splitPodName(pod)
	if !ok {
		return nil, fmt.Errorf("node.name is %q, but must be the name of the pod, such as granary-0", pod)
	}
	host, port := getenv("KUBERNETES_SERVICE_HOST"), getenv("KUBERNETES_SERVICE_PORT")
	if host == "" || port == "" {
		return nil, errors.New("KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT are not set; run the node in a pod")
	}
	namespace, err := readText(dir, "namespace")
	if err != nil {
		return nil, err
	}
	set := url.URL{Scheme: "https", Host: net.JoinHostPort(host, port),
		Path: "/apis/apps/v1/namespaces/" + namespace + "/statefulsets/" + name}
	return &Client{dir: dir, url: set.String(), pod: pod, name: name}, nil
}

func splitPodName(pod string) (set string, ordinal int, ok bool) {
	i := strings.LastIndexByte(pod, '-')
	n, err := strconv.ParseUint(pod[i+1:], 10, 31)
	return pod[:max(i, 0)], int(n), i > 0 && err == nil
}

func readText(dir, name string) (string, error) {
	text, err := os.ReadFile(filepath.Join(dir, name))
	return strings.TrimSpace(string(text)), err
}

// surplus reports whether a node is a pod of this StatefulSet that the spec excludes.
func (c *Client) surplus(node string, s *spec) bool {
	set, ordinal, ok := splitPodName(node)
	return ok && set == c.name && (ordinal < s.Ordinals.Start || ordinal >= s.Ordinals.Start+s.Replicas)
}

// get returns the current spec. It reads the credentials each time, because the kubelet replaces them.
func (c *Client) get(ctx context.Context) (*spec, error) {
	token, err := readText(c.dir, "token")
	if err != nil {
		return nil, err
	}
	ca, err := readText(c.dir, "ca.crt")
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(ca))
	client := http.Client{Timeout: requestTimeout,
		Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}}

	request, err := http.NewRequestWithContext(ctx, http.MethodGet, c.url, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+token)
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("GET %s: %s", c.url, response.Status)
	}
	var set struct {
		Kind string
		Spec spec
	}
	err = json.NewDecoder(io.LimitReader(response.Body, maxResponse)).Decode(&set)
	if err != nil || set.Kind != "StatefulSet" {
		return nil, fmt.Errorf("GET %s: the response is not a StatefulSet", c.url)
	}
	return &set.Spec, nil
}
