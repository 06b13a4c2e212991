package config

import "testing"

func TestOrigins(t *testing.T) {
	v := list(new([]string), "URL", webOrigin)
	const want = "http://a,https://b,http://c:443,http://[::1]:8080"
	if err := v.Set("HTTP://A:80/, https://b:443,http://c:443,http://[::1]:8080"); err != nil || v.String() != want {
		t.Errorf("got %q, %v", v, err)
	}
	for _, bad := range []string{"*", "null", "a:80", "ftp://a", "http://*.a", "http://a/ui", "http://u@a", "http://a?"} {
		if v.Set(bad) == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}
