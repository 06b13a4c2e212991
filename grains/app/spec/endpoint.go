package spec

import (
	"cmp"
	"net/url"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Limits of an app's endpoints.
const (
	MaxEndpoints = 64
	// The timeout is how long a request is retried.
	defaultEndpointTimeout = 10 * time.Minute
	maxEndpointTimeout     = 7 * 24 * time.Hour
)

func (p *parser) endpoints(n *yaml.Node) {
	for _, def := range p.pairs(n, "endpoints", MaxEndpoints) {
		e := &appv1.EndpointSpec{Name: p.name(def.key, "an endpoint", plainName, Names(p.spec.Endpoints))}
		p.spec.Endpoints = append(p.spec.Endpoints, e)
		before := len(p.problems)
		o := p.options(def.value, "an endpoint", "url", "timeout")
		e.Url = p.text(o["url"], "url")
		e.TimeoutMicros = p.duration(o["timeout"], "timeout", time.Second, maxEndpointTimeout)
		e.TimeoutMicros = cmp.Or(e.TimeoutMicros, defaultEndpointTimeout.Microseconds())
		if len(p.problems) == before {
			p.checkURL(cmp.Or(o["url"], def.key), e.Url)
		}
	}
}

// checkURL leaves the rest to the node's allow list. It never quotes the URL, which may contain a credential.
func (p *parser) checkURL(n *yaml.Node, text string) {
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "":
		p.fail(n, "the endpoint needs a url such as https://bank.example/payouts")
	case u.User != nil || strings.ContainsAny(text, "?#"):
		p.fail(n, "the url is not secret, so it must have no user, query or fragment; requests are signed instead")
	}
}
