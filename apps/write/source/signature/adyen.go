package signature

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const adyenSignature = spec.AdyenItem + ".additionalData.hmacSignature"

// adyenFields are the members that Adyen signs, in order.
var adyenFields = [][]string{{"pspReference"}, {"originalReference"}, {"merchantAccountCode"}, {"merchantReference"},
	{"amount", "value"}, {"amount", "currency"}, {"eventCode"}, {"success"}}

func verifyItems(keys [][]byte, body []byte) error {
	if !json.Valid(body) {
		return errors.New("the body is not valid JSON; choose the JSON format for Adyen's webhook")
	}
	items, err := Member(gjson.ParseBytes(body), spec.AdyenItems)
	if err != nil {
		return err
	}
	if !items.IsArray() || !items.Get("0").Exists() {
		return fmt.Errorf("the body has no %s; for a webhook with the header HmacSignature, use verify: %s",
			spec.AdyenItems, spec.VerifyAdyenPlatform)
	}
	for index, element := range items.ForEach {
		if err := verifyItem(keys, element); err != nil {
			return fmt.Errorf("%s[%d]: %w", spec.AdyenItems, index.Int(), err)
		}
	}
	return nil
}

func verifyItem(keys [][]byte, element gjson.Result) error {
	signature, err := Member(element, spec.Steps(adyenSignature)...)
	if err != nil || signature.Str == "" {
		return errors.New("want one additionalData.hmacSignature; give the webhook an HMAC key at Adyen")
	}
	text, err := adyenText(element)
	if err != nil {
		return err
	}
	c := Claim{signatures: decode(spec.EncodingBase64, signature.Str)}
	return c.Verify(keys, []byte(text))
}

// SignedText returns the part of an item that the signature covers.
func (s Scheme) SignedText(element gjson.Result) string {
	if s.name != spec.VerifyAdyen {
		return element.Raw
	}
	text, err := adyenText(element)
	if err != nil { // only an unverified message can be ambiguous
		return element.Raw
	}
	return text
}

// SameMessage reports whether two items differ only in members that the sender does not sign.
func (s Scheme) SameMessage(a, b string) bool {
	return s.SignedText(gjson.Parse(a)) == s.SignedText(gjson.Parse(b))
}

// WithoutSignature returns an item as an event may store it. With its signature, a reader of the journal could send it
// again with other unsigned members. A field that reads the signature keeps it.
func (s Scheme) WithoutSignature(element gjson.Result, event *appv1.EventSpec) string {
	if s.name != spec.VerifyAdyen || spec.ReadsPath(event, adyenSignature) {
		return element.Raw
	}
	signature, _ := Member(element, spec.Steps(adyenSignature)...)
	if !signature.Exists() {
		return element.Raw
	}
	return Replace(element, signature, `""`)
}

func adyenText(element gjson.Result) (string, error) {
	item, err := Member(element, spec.AdyenItem)
	if err != nil {
		return "", err
	}
	values := make([]string, len(adyenFields))
	for i, path := range adyenFields {
		value, err := Member(item, path...)
		if err != nil {
			return "", err
		}
		values[i] = value.String()
	}
	return strings.Join(values, ":"), nil
}
