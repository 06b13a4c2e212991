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
	maxResponse    = 1 << 20
)

// errGone means that the StatefulSet or the permission to read it does not exist, as after helm uninstall.
var errGone = errors.New("the StatefulSet was deleted, or the service account may not get its scale")

// Client reads the size of the StatefulSet that a pod belongs to.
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
	scale := url.URL{Scheme: "https", Host: net.JoinHostPort(host, port),
		Path: "/apis/apps/v1/namespaces/" + namespace + "/statefulsets/" + name + "/scale"}
	return &Client{dir: dir, url: scale.String(), pod: pod, name: name}, nil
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

// surplus reports whether a node is a pod of this StatefulSet that a set of the given size does not have.
func (c *Client) surplus(node string, size int) bool {
	set, ordinal, ok := splitPodName(node)
	return ok && set == c.name && ordinal >= size
}

// size returns the desired number of pods. It reads the credentials each time, because the kubelet replaces them.
func (c *Client) size(ctx context.Context) (int, error) {
	token, err := readText(c.dir, "token")
	if err != nil {
		return 0, err
	}
	ca, err := readText(c.dir, "ca.crt")
	if err != nil {
		return 0, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(ca))
	client := http.Client{Timeout: requestTimeout,
		Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}}

	request, err := http.NewRequestWithContext(ctx, http.MethodGet, c.url, nil)
	if err != nil {
		return 0, err
	}
	request.Header.Set("Authorization", "Bearer "+token)
	response, err := client.Do(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	return c.decodeSize(response)
}

func (c *Client) decodeSize(response *http.Response) (int, error) {
	switch response.StatusCode {
	case http.StatusOK:
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound:
		return 0, fmt.Errorf("GET %s: %s: %w", c.url, response.Status, errGone)
	default:
		return 0, fmt.Errorf("GET %s: %s", c.url, response.Status)
	}
	var scale struct {
		Kind string
		Spec struct{ Replicas int } // omitted if 0
	}
	err := json.NewDecoder(io.LimitReader(response.Body, maxResponse)).Decode(&scale)
	if err != nil || scale.Kind != "Scale" {
		return 0, fmt.Errorf("GET %s: the response is not a Scale object", c.url)
	}
	return scale.Spec.Replicas, nil
}
