package signature

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains/app/spec"
)

// The senders' npm libraries made these signatures.
const (
	secret = "00112233445566778899aabbccddeeff"
	body   = `{"type":"paid", "note":"é"}`

	stripeSignature   = "v1=b7d5d7987e405e2822aa6b676896ff4093406eb2309d3d3435892b8a43436080"
	standardSignature = "v1,EwQxA0s0SpEYf2/MX3fVTIx7sjF9m42UULm6VQgDiqY="
	shopifySignature  = "loj+yAgfEaDuUlILY/10ViMkvaEc5yTa1x8DN5cBrJM="
	platformSignature = "/O5YzKxiMvS2WEW1Vyl9kEdgUCNNYTvHjVAUExWhJEk="

	adyenItem = `{"NotificationRequestItem":{"pspReference":"p1","merchantAccountCode":"Shop",` +
		`"merchantReference":"\u00e9:1","amount":{"value":450,"currency":"EUR"},"eventCode":"AUTHORISATION",` +
		`"success":"true","additionalData":{"hmacSignature":"1m2VCdDKW9ug+Vs8F2ZXf7LCHQPWa71h199j9tT4Wtg="}}}`
)

var signedAt = time.Unix(1_800_000_000, 0)

type delivery struct {
	scheme, secret string
	// headers has a line for each.
	headers, body string
}

func adyenBatch(items ...string) string {
	return `{"notificationItems":[` + strings.Join(items, ",") + "]}"
}

var (
	stripe   = delivery{spec.VerifyStripe, "whsec_" + secret, "Stripe-Signature: t=1800000000," + stripeSignature, body}
	standard = delivery{spec.VerifyStandard, "whsec_" + secret,
		"webhook-id: msg_1\nwebhook-timestamp: 1800000000\nwebhook-signature: " + standardSignature, body}
	adyen = delivery{spec.VerifyAdyen, secret, "", adyenBatch(adyenItem, adyenItem)}
	valid = []delivery{stripe, standard, adyen, paddle, checkout, surrounded, standard.replace("webhook-", "svix-"),
		{spec.VerifyShopify, secret, "X-Shopify-Hmac-Sha256: " + shopifySignature, body},
		{spec.VerifyShopify, secret, "shopify-hmac-sha256: " + shopifySignature, body},
		{spec.VerifyAdyenPlatform, secret, "HmacSignature: " + platformSignature, body},
	}
)

// verify gives the source another key besides that of the delivery.
func (d delivery) verify(now time.Time) error {
	h := http.Header{}
	for line := range strings.SplitSeq(d.headers, "\n") {
		name, value, _ := strings.Cut(line, ": ")
		h.Add(name, value)
	}
	scheme, err := schemeOf(d.scheme)
	if err != nil {
		return err
	}
	key, badKey := scheme.Key(d.secret)
	claim, err := scheme.Read(h, now)
	if badKey != nil || err != nil {
		return errors.Join(badKey, err)
	}
	return claim.Verify([][]byte{[]byte("another"), key}, []byte(d.body))
}

func (d delivery) replace(from, to string) delivery {
	r := strings.NewReplacer(from, to)
	return delivery{d.scheme, r.Replace(d.secret), r.Replace(d.headers), r.Replace(d.body)}
}

func TestSignatures(t *testing.T) {
	accepted := append(valid, stripe.replace("v1=", "v0=00,v1=11, v1="), standard.replace("v1,", "v1a,AA== v1,AA== v1,"),
		standard.replace("whsec_", ""), adyen.replace(`"success"`, `"originalReference":null,"reason":"x","success"`))
	for _, d := range accepted {
		if err := d.verify(signedAt); err != nil {
			t.Errorf("%+v: %v", d, err)
		}
	}
	refused := []delivery{
		stripe.replace("t=1800000000", "t=1800000001"), stripe.replace("v1=", "v0="), stripe.replace("v1=", "t=1,v1="),
		stripe.replace(stripeSignature, "v1="), stripe.replace("whsec_", ""), stripe.replace("t=1", "t=99999999999991"),
		standard.replace("msg_1", "msg_2"), standard.replace("1800000000", "1800000001"), standard.replace("v1,", "v2,"),
		{adyen.scheme, secret, "", adyenBatch()},
		{adyen.scheme, secret, "", adyenBatch(adyenItem, `{"NotificationRequestItem":{}}`)},
		{adyen.scheme, secret, "", strings.Repeat("[", 4<<20)},
		adyen.replace(`"success"`, `"originalReference":null,"originalReferenc\u0065":"p2","success"`),
		adyen.replace(`}}}`, `}},"NotificationRequestItem":{"originalReference":"p2"}}`),
		adyen.replace(`]}`, `],"notificationItems":[]}`),
	}
	for _, value := range []string{"p1", "Shop", ":1", "450", "EUR", "AUTHORISATION", "true"} {
		refused = append(refused, adyen.replace(value, value+"0"))
	}
	for _, d := range valid {
		refused = append(refused, d.replace("eeff", "eefe"))
		if d != adyen {
			refused = append(refused, d.replace(`", "`, `","`), delivery{d.scheme, d.secret, "", d.body})
		}
	}
	for _, d := range refused {
		if d.verify(signedAt) == nil {
			t.Errorf("%.400s is accepted", d)
		}
	}
}

func TestReplayWindow(t *testing.T) {
	for _, d := range []delivery{stripe, standard, paddle, surrounded} {
		for _, skew := range []time.Duration{-Window - time.Second, -Window, Window, Window + time.Second} {
			if err := d.verify(signedAt.Add(skew)); (err == nil) != (skew.Abs() <= Window) {
				t.Errorf("%s after %v: %v", d.scheme, skew, err)
			}
		}
	}
}

func TestBadSecrets(t *testing.T) {
	for _, c := range [][2]string{{spec.VerifyStripe, "sk_live_" + secret}, {spec.VerifyStripe, ""},
		{spec.VerifyStripe, `"` + secret + `"`}, {spec.VerifyShopify, "SHOP_SECRET=" + secret},
		{spec.VerifyShopify, secret + " x"}, {spec.VerifyShopify, strings.Repeat(secret, 9)},
		{spec.VerifyAdyen, secret + "0"}, {spec.VerifyStandard, "whpk_" + secret}, {spec.VerifyStandard, "whsec_"}} {
		scheme, _ := schemeOf(c[0])
		if _, err := scheme.Key(c[1]); err == nil || strings.Contains(err.Error(), secret) {
			t.Errorf("%q: got %v", c, err)
		}
	}
}

// FuzzVerify checks that nothing passes without the signed content.
func FuzzVerify(f *testing.F) {
	for i, d := range valid {
		f.Add(uint8(i), d.headers, d.body)
	}
	f.Fuzz(func(t *testing.T, n uint8, headers, text string) {
		d := valid[int(n)%len(valid)]
		d.headers, d.body = headers, text
		isSigned := text == body || d.scheme == spec.VerifyAdyen && strings.Contains(text, "450")
		if d.verify(signedAt) == nil && !isSigned {
			t.Errorf("%+v is accepted", d)
		}
	})
}
