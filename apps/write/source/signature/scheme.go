package signature

import (
	"cmp"
	"strings"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Scheme is how a source's sender signs, if it does. It is comparable.
type Scheme struct {
	name string
	hmac *appv1.HmacScheme
}

var named = map[string]*appv1.HmacScheme{
	spec.VerifyAdyen: {SecretEncoding: spec.EncodingHex}, // its signatures are in the items
	spec.VerifyAdyenPlatform: {Header: "hmacsignature", Encoding: spec.EncodingBase64, Signs: spec.SignedBody,
		SecretEncoding: spec.EncodingHex},
	spec.VerifyShopify: {Header: "x-shopify-hmac-sha256", Encoding: spec.EncodingBase64, Signs: spec.SignedBody},
	spec.VerifyStandard: {Header: "webhook-signature", Prefix: "v1,", Encoding: spec.EncodingBase64,
		TimestampHeader: "webhook-timestamp", Signs: "{header:webhook-id}.{timestamp}.{body}",
		SecretEncoding: spec.EncodingBase64},
	spec.VerifyStripe: {Header: "stripe-signature", Prefix: "v1=", Encoding: spec.EncodingHex,
		TimestampHeader: "stripe-signature", TimestampPrefix: "t=", Signs: "{timestamp}.{body}"},
}

// headerFamilies has the prefixes of the senders that have two names for each header.
var headerFamilies = map[string][]string{
	spec.VerifyShopify:  {"x-shopify-", "shopify-"},
	spec.VerifyStandard: {"webhook-", "svix-"},
}

// Of returns the scheme of a source.
func Of(source *appv1.SourceSpec) Scheme {
	return Scheme{source.Verify, cmp.Or(source.Hmac, named[source.Verify])}
}

// OtherName returns the sender's second name for a header in lower case, or else the same name.
func (s Scheme) OtherName(header string) string {
	family := headerFamilies[s.name]
	for i, prefix := range family {
		if rest, ok := strings.CutPrefix(header, prefix); ok {
			return family[1-i] + rest
		}
	}
	return header
}
