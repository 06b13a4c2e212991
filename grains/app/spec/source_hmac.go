package spec

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/internal/lazyregexp"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// The encodings of signatures and secrets.
const (
	EncodingText   = "text"
	EncodingHex    = "hex"
	EncodingBase64 = "base64"
)

// The placeholders of a signed text, besides {header:NAME}.
const (
	SignedBody      = "{body}"
	SignedTimestamp = "{timestamp}"
)

const maxSignsBytes = 128

var (
	// SignedValue matches the placeholders other than [SignedBody]. Its group is the name of a header, if any.
	SignedValue = lazyregexp.MustCompile(`\{(?:timestamp|header:([\w-]{1,64}))\}`)

	valuePrefix = lazyregexp.MustCompile(`^([!-~][ -~]{0,31})?$`)
)

func (p *parser) hmacScheme(n *yaml.Node) *appv1.HmacScheme {
	o := p.options(n, "verify", "header", "prefix", "encoding", "timestamp", "signs", "secret_encoding")
	s := &appv1.HmacScheme{
		Encoding:       p.encoding(o["encoding"], EncodingHex, EncodingBase64),
		SecretEncoding: p.encoding(o["secret_encoding"], EncodingText, EncodingHex, EncodingBase64),
		Signs:          cmp.Or(p.text(o["signs"], "signs"), SignedBody),
	}
	s.Header, s.Prefix = p.headerValue(n, o, "")
	if at := o["timestamp"]; at != nil {
		s.TimestampHeader, s.TimestampPrefix = p.headerValue(at, p.options(at, "timestamp", "header", "prefix"), s.Header)
	}
	if len(p.problems) == 0 {
		p.checkHMAC(s, o)
	}
	return s
}

// encoding returns the first choice for a nil node. It quotes no value, which could be a misplaced secret.
func (p *parser) encoding(n *yaml.Node, choices ...string) string {
	name := cmp.Or(p.text(n, "an encoding"), choices[0])
	if !slices.Contains(choices, name) {
		p.fail(n, "unknown encoding; use %s", strings.Join(choices, " or "))
	}
	return name
}

// headerValue reads the keys header and prefix of a mapping.
func (p *parser) headerValue(n *yaml.Node, o map[string]*yaml.Node, defaultHeader string) (header, prefix string) {
	header = cmp.Or(strings.ToLower(p.text(o["header"], "a header")), defaultHeader)
	prefix = p.text(o["prefix"], "prefix")
	if !headerName.MatchString(header) {
		p.fail(cmp.Or(o["header"], n), "want the name of a header, as in {header: X-Signature}")
	}
	if !valuePrefix.MatchString(prefix) {
		p.fail(o["prefix"], "a prefix has up to 32 ASCII characters and no leading space, as in prefix: v1=")
	}
	return header, prefix
}

// checkHMAC refuses a scheme that would accept a changed body or time, or no delivery at all.
func (p *parser) checkHMAC(s *appv1.HmacScheme, o map[string]*yaml.Node) {
	before, after, hasBody := strings.Cut(SignedValue.ReplaceAllString(s.Signs, " "), SignedBody)
	signsTime := strings.Contains(s.Signs, SignedTimestamp)
	switch {
	case len(s.Signs) > maxSignsBytes:
		p.fail(o["signs"], "signs has more than %d bytes", maxSignsBytes)
	case !hasBody || strings.ContainsAny(before+after, "{}"):
		p.fail(o["signs"], "signs needs {body} once, and may have {timestamp} and {header:NAME}")
	case signsTime && s.TimestampHeader == "":
		p.fail(o["signs"], "say where the time is, as in timestamp: {prefix: t=} or timestamp: {header: X-Timestamp}")
	case !signsTime && s.TimestampHeader != "":
		p.fail(o["timestamp"], `a time that is not signed stops no replay; sign it, as in signs: "{timestamp}.{body}"`)
	case s.TimestampHeader == s.Header && strings.HasPrefix(s.Prefix, s.TimestampPrefix):
		p.fail(o["timestamp"], "the time and the signature share a header; give the time a prefix of its own")
	}
}

// DescribeVerify returns the scheme of a source with its defaults, or "".
func DescribeVerify(source *appv1.SourceSpec) string {
	s := source.Hmac
	if s == nil {
		return source.Verify
	}
	timestamp := ""
	if s.TimestampHeader != "" {
		timestamp = fmt.Sprintf(", timestamp: {header: %s, prefix: %q}", s.TimestampHeader, s.TimestampPrefix)
	}
	return fmt.Sprintf("{header: %s, prefix: %q, encoding: %s%s, signs: %q, secret_encoding: %s}",
		s.Header, s.Prefix, s.Encoding, timestamp, s.Signs, s.SecretEncoding)
}
