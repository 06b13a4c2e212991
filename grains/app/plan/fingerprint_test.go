package plan

import "testing"

func TestFingerprint(t *testing.T) {
	const journaled = 0x4332e3d5b701b403
	for text, same := range map[string]bool{
		`{"a":10,"b":[1,true],"c":{"d":"x"}}`:                           true,
		` {"c": {"d":"\u0078"}, "b":[1.0,"true"], "a":1e1, "e": null} `: true,
		`{"a":10,"b":[true,1],"c":{"d":"x"}}`:                           false,
		`{"a":"x","b":[1,true],"c":{"d":10}}`:                           false,
		`{"a":10,"b":[null,1,true],"c":{"d":"x"}}`:                      false,
		`{"a":10,"b":[1,true],"d":{"c":"x"}}`:                           false,
		`{"a":100,"b":[1,true],"c":{"d":"x"}}`:                          false,
	} {
		if got := Fingerprint("e", text); (got == journaled) != same {
			t.Errorf("%s has the fingerprint %#x", text, got)
		}
	}
}
