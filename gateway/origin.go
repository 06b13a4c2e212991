package gateway

import (
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/routing/answer"
)

// originPolicy keeps other sites from using a visitor's browser, with its network access and its client certificate,
// against this node. Requests that do not come from a browser always pass.
type originPolicy struct {
	crossOrigin http.CrossOriginProtection
	hosts       []string // of the trusted origins
}

func newOriginPolicy(trusted []string) *originPolicy {
	p := &originPolicy{}
	for _, origin := range trusted {
		if err := p.crossOrigin.AddTrustedOrigin(origin); err != nil {
			panic("gateway: " + err.Error())
		}
		u, _ := url.Parse(origin) // checked above
		p.hosts = append(p.hosts, u.Hostname())
	}
	return p
}

func (p *originPolicy) check(r *http.Request) *answer.Refusal {
	// The check exempts GET, but here even that opens subscriptions and takes profiles.
	asPost := http.Request{Method: http.MethodPost, URL: r.URL, Host: r.Host, Header: r.Header}
	if hidesOrigin(r) && r.URL.Path != "/" && r.URL.Path != "/metrics" { // harmless, and typed in the address bar
		asPost.Header = http.Header{"Origin": {refererOrigin(r)}}
	}
	switch {
	case p.crossOrigin.Check(&asPost) != nil:
		return untrustedOrigin("a page of another origin may not call this node; list its origin in trusted_origins")
	case mayBeRebound(r) && !p.knownHost(r.Host):
		return untrustedOrigin(fmt.Sprintf("without TLS, browsers must address this node by IP address or as "+
			"localhost; or list http://%s in trusted_origins", answer.Text(r.Host, 128)))
	}
	return nil
}

func untrustedOrigin(message string) *answer.Refusal {
	return &answer.Refusal{Code: codes.PermissionDenied, Reason: answer.UntrustedOrigin, Message: message}
}

// mayBeRebound reports whether a request comes from a page served over plain HTTP, whose host name anyone may have
// pointed at this node. Browsers send Sec-Fetch headers only to HTTPS and loopback origins, and scripts cannot add
// them. Nor can scripts remove Origin from a POST, or Accept-Language from a GET.
func mayBeRebound(r *http.Request) bool {
	if r.TLS != nil || r.Header.Get("Sec-Fetch-Mode") != "" {
		return false
	}
	return r.Header["Origin"] != nil || r.Method != http.MethodPost && r.Header["Accept-Language"] != nil
}

// hidesOrigin reports whether a request is a browser's GET over plain HTTP, which names its page only in Referer.
// A page cannot change the User-Agent of a request to another origin.
func hidesOrigin(r *http.Request) bool {
	return mayBeRebound(r) && r.Header["Origin"] == nil && strings.HasPrefix(r.UserAgent(), "Mozilla/")
}

// refererOrigin returns the opaque origin if there is no Referer, because any page can suppress it.
func refererOrigin(r *http.Request) string {
	u, err := url.Parse(r.Referer())
	if err != nil || u.Host == "" {
		return "null"
	}
	return u.Scheme + "://" + u.Host
}

func (p *originPolicy) knownHost(hostPort string) bool {
	host := strings.ToLower((&url.URL{Host: hostPort}).Hostname())
	_, err := netip.ParseAddr(host)
	return err == nil || host == "localhost" || slices.Contains(p.hosts, host)
}

// forbidEmbedding keeps other sites from framing a response, or loading it as a script or image.
func forbidEmbedding(h http.Header) {
	h["X-Content-Type-Options"], h["X-Frame-Options"], h["Cross-Origin-Resource-Policy"] = noSniff, noFrames, sameOrigin
}
