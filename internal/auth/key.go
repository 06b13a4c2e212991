package auth

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"regexp"
	"strings"
)

// The token of an API key is "gry_ID_SECRET". The prefix lets secret scanners find it.
const (
	tokenPrefix = "gry_"
	idBytes     = 6
	secretBytes = 32
)

// NewToken returns a new API key's id, its token, and the hash to store.
func NewToken() (id, token string, hash []byte) {
	var random [idBytes + secretBytes]byte
	_, _ = rand.Read(random[:]) // never fails
	id = hex.EncodeToString(random[:idBytes])
	token = tokenPrefix + id + "_" + hex.EncodeToString(random[idBytes:])
	return id, token, hashOf(token)
}

// hashOf needs no salt or stretching, because the secret has 256 random bits.
func hashOf(token string) []byte {
	sum := sha256.Sum256([]byte(token))
	return sum[:]
}

// KeyID returns the id in a token that has the form of an API key.
func KeyID(token string) (id string, ok bool) {
	rest, ok := strings.CutPrefix(token, tokenPrefix)
	id, secret, _ := strings.Cut(rest, "_")
	return id, ok && len(id) == 2*idBytes && len(secret) == 2*secretBytes
}

var keyInText = regexp.MustCompile(`(gry_[0-9a-f]{12}_)[0-9a-f]{64}`)

// RedactKeys removes the secret of each API key in a text. It keeps the key's id, and valid JSON stays valid.
func RedactKeys(text string) string {
	if !strings.Contains(text, tokenPrefix) {
		return text
	}
	return keyInText.ReplaceAllString(text, "${1}redacted")
}

// Fingerprint is the SHA-256 of a certificate's public key. It stays the same when the certificate is renewed.
func Fingerprint(cert *x509.Certificate) string {
	sum := sha256.Sum256(cert.RawSubjectPublicKeyInfo)
	return hex.EncodeToString(sum[:])
}

// ParseFingerprint returns a fingerprint in lower case.
func ParseFingerprint(text string) (string, error) {
	sum, err := hex.DecodeString(text)
	if err != nil || len(sum) != sha256.Size {
		return "", errors.New("want the SHA-256 of the certificate's public key, as 64 hexadecimal digits")
	}
	return hex.EncodeToString(sum), nil
}
