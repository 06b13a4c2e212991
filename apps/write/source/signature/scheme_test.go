package signature

import (
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/spec"
)

// Python's hmac made these signatures, as the senders' documentation describes them.
const checkoutSignature = "9688fec8081f11a0ee52520b63fd74562324bda11ce724dad71f03379701ac93"

var (
	checkout = delivery{"{header: Cko-Signature}", secret, "Cko-Signature: " + checkoutSignature, body}
	paddle   = delivery{`{header: Paddle-Signature, prefix: h1=, timestamp: {prefix: ts=}, signs: "{timestamp}:{body}"}`,
		secret, "Paddle-Signature: ts=1800000000;h1=b04b20e4c3da1306b89b24dee68a8f19d0e1280feb0a2c6d2966f05119baaabc", body}
	surrounded = delivery{`{header: Sig, prefix: "HMAC ", encoding: base64, secret_encoding: hex, timestamp: {header: At},
  signs: "{header:X-Id}|{body}|{timestamp}"}`,
		secret, "x-id: {body}\nat: 1800000000\nsig: HMAC ZEaDUPg2WvbhcI+4zeEOPlXyh4CtZZM8sq6A895mCsE=", body}
)

// schemeOf takes the value of verify.
func schemeOf(verify string) (Scheme, error) {
	file, err := spec.Parse(`{app: a, events: {a: {fields: {k: int}}}, entities: {k: {key: k, features: {n: {count: a}}}},
sources: {s: {events: a, verify: ` + verify + "}}}")
	if err != nil {
		return Scheme{}, err
	}
	return Of(file.Sources[0]), nil
}

func TestDescribedSchemes(t *testing.T) {
	for d, want := range map[delivery]string{
		paddle.replace("h1=", "h1=00;h1=zz;h1="):                                "",
		checkout.replace(checkoutSignature, strings.ToUpper(checkoutSignature)): "",

		paddle.replace("1800000000", "1800000001"):     "no signature matches",
		paddle.replace("h1=", "ts=1;h1="):              "with one ts=TIMESTAMP",
		paddle.replace("h1=", "h2="):                   "paddle-signature with h1=SIGNATURE",
		checkout.replace(checkoutSignature[32:], ""):   "no signature matches",
		surrounded.replace("{body}", "other"):          "no signature matches",
		surrounded.replace("x-id", "y-id"):             "X-Id is missing",
		surrounded.replace("1800000000", "1800000001"): "no signature matches",
	} {
		if err := d.verify(signedAt); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want %q", d, err, want)
		}
	}
}

// FuzzScheme checks that every scheme that the parser accepts depends on the body and the secret.
func FuzzScheme(f *testing.F) {
	for _, d := range valid {
		f.Add(d.scheme, d.headers)
	}
	f.Fuzz(func(t *testing.T, scheme, headers string) {
		d := delivery{scheme, secret, headers, body}
		if d.verify(signedAt) != nil {
			return
		}
		for _, other := range []delivery{{scheme, secret, headers, body + " "}, {scheme, "abcd", headers, body}} {
			if other.verify(signedAt) == nil {
				t.Errorf("%+v is accepted", other)
			}
		}
	})
}
