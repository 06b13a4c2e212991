// Package signature verifies the HMAC-SHA256 signatures of webhooks.
//
// Invariant: signatures are compared in constant time, and no error contains a secret or the expected signature.
package signature

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/granary-dev/granary/grains/app/spec"
)

const (
	// Window is how far a signed timestamp may be from the node's clock.
	Window = 5 * time.Minute
	// MaxSecretBytes bounds the text of a secret.
	MaxSecretBytes = 256
)

var (
	printable    = regexp.MustCompile(`^[!-~]+$`)
	wrapped      = regexp.MustCompile(`^(["']|[A-Z][A-Z0-9_]*=[^=])`)
	stripeAPIKey = regexp.MustCompile(`^[spr]k_(live|test)_`)

	errMismatch = errors.New("no signature matches a secret of the source; check the secret, and that no proxy " +
		"changes the body")
)

// Key returns the HMAC key of a secret as the sender shows it.
func (s Scheme) Key(secret string) ([]byte, error) {
	if len(secret) > MaxSecretBytes || !printable.MatchString(secret) {
		return nil, fmt.Errorf("a secret must be 1 to %d ASCII characters without spaces", MaxSecretBytes)
	}
	if wrapped.MatchString(secret) {
		return nil, errors.New("give only the secret, without quotes or a variable's name")
	}
	if s.name == spec.VerifyStripe && stripeAPIKey.MatchString(secret) {
		return nil, errors.New("this is an API key of Stripe; use the endpoint's signing secret, which starts with whsec_")
	}
	switch s.hmac.GetSecretEncoding() {
	case spec.EncodingHex:
		key, err := hex.DecodeString(secret)
		if err != nil {
			return nil, errors.New("a secret of this source is an even number of hexadecimal digits")
		}
		return key, nil
	case spec.EncodingBase64:
		key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(secret, "whsec_"))
		if err != nil || len(key) == 0 {
			return nil, errors.New("a secret of this source is base64, after an optional whsec_; public keys are not supported")
		}
		return key, nil
	}
	return []byte(secret), nil
}

// Claim is what the headers of a delivery say about its signature.
type Claim struct {
	// inItems says that the body has a signature in each item.
	inItems bool
	// prefix and suffix surround the body in the signed text.
	prefix, suffix string
	// One of the signatures must match.
	signatures [][]byte
}

// Read checks all that can be checked without the body and the secrets.
func (s Scheme) Read(h http.Header, now time.Time) (Claim, error) {
	switch {
	case s.hmac == nil:
		return Claim{}, fmt.Errorf("this node lacks the scheme %q", s.name)
	case s.name == spec.VerifyAdyen:
		return Claim{inItems: true}, nil
	}
	signatures := withPrefix(s.header(h, s.hmac.Header), s.hmac.Prefix)
	if len(signatures) == 0 {
		return Claim{}, fmt.Errorf("want the header %s with %sSIGNATURE", s.hmac.Header, s.hmac.Prefix)
	}
	timestamp, err := s.timestamp(h, now)
	valueOf := func(placeholder string) string {
		if placeholder == spec.SignedTimestamp {
			return timestamp
		}
		name := spec.SignedValue.FindStringSubmatch(placeholder)[1]
		if s.header(h, name) == "" {
			err = fmt.Errorf("the header %s is missing", name)
		}
		return s.header(h, name)
	}
	prefix, suffix, _ := strings.Cut(s.hmac.Signs, spec.SignedBody)
	c := Claim{signatures: decode(s.hmac.Encoding, signatures...)}
	c.prefix = spec.SignedValue.ReplaceAllStringFunc(prefix, valueOf)
	c.suffix = spec.SignedValue.ReplaceAllStringFunc(suffix, valueOf)
	return c, err
}

func (s Scheme) header(h http.Header, name string) string {
	return cmp.Or(h.Get(name), h.Get(s.OtherName(name)))
}

// withPrefix returns the rest of each element of a list that has a prefix. Commas, semicolons and blanks separate the
// elements, unless the prefix contains them.
func withPrefix(list, prefix string) (values []string) {
	separates := func(r rune) bool { return strings.ContainsRune(",; \t", r) && !strings.ContainsRune(prefix, r) }
	for element := range strings.FieldsFuncSeq(list, separates) {
		if value, ok := strings.CutPrefix(strings.TrimSpace(element), prefix); ok {
			values = append(values, value)
		}
	}
	return values
}

// decode skips the malformed signatures.
func decode(encoding string, texts ...string) (signatures [][]byte) {
	decodeString := hex.DecodeString
	if encoding == spec.EncodingBase64 {
		decodeString = base64.StdEncoding.Strict().DecodeString
	}
	for _, text := range texts {
		// The base64 decoder skips line breaks, which would give one signature many spellings.
		if signature, err := decodeString(text); err == nil && printable.MatchString(text) {
			signatures = append(signatures, signature)
		}
	}
	return signatures
}

// timestamp returns the time of signing as it was sent, or "" if the scheme has none.
func (s Scheme) timestamp(h http.Header, now time.Time) (string, error) {
	if s.hmac.TimestampHeader == "" {
		return "", nil
	}
	values := withPrefix(s.header(h, s.hmac.TimestampHeader), s.hmac.TimestampPrefix)
	if len(values) != 1 {
		return "", fmt.Errorf("want the header %s with one %sTIMESTAMP", s.hmac.TimestampHeader, s.hmac.TimestampPrefix)
	}
	return values[0], checkTimestamp(values[0], now)
}

func checkTimestamp(text string, now time.Time) error {
	seconds, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return errors.New("the signature's timestamp is not a number of seconds")
	}
	if seconds < now.Add(-Window).Unix() || seconds > now.Add(Window).Unix() {
		return fmt.Errorf("the signature's timestamp is more than %v from this node's clock; the delivery is a replay, "+
			"or a clock is wrong", Window)
	}
	return nil
}

// Verify returns an error unless one of the keys has signed the body.
func (c Claim) Verify(keys [][]byte, body []byte) error {
	if c.inItems {
		return verifyItems(keys, body)
	}
	for _, key := range keys {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(c.prefix))
		mac.Write(body)
		mac.Write([]byte(c.suffix))
		want := mac.Sum(nil)
		if slices.ContainsFunc(c.signatures, func(got []byte) bool { return hmac.Equal(got, want) }) {
			return nil
		}
	}
	return errMismatch
}
