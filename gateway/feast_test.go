package gateway_test

import "testing"

func TestFeastRoles(t *testing.T) {
	t.Parallel()
	s := startApp(t)
	s.admin.expect("", applyApp, appFile("ab"))
	for _, c := range []struct{ role, view, reason string }{
		{"read:app/a", "a_user", ""},
		{"read:app/a", "a.user", ""},
		{"read", "ab_user", ""},
		{"publish:app/a", "a_user", denied},
		// An app that the caller may not read looks like one that does not exist.
		{"read:app/a", "ab_user", "UNKNOWN_FEATURE_VIEW"},
		{"read:app/a", "absent_user", "UNKNOWN_FEATURE_VIEW"},
		{"read:app/a", "ab.user", denied},
		{"read:app/a", "absent.user", denied},
		{"read:app/a", ".user", denied},
	} {
		body := `{"features":["` + c.view + `:visits"],"entities":{"user":["u"]}}`
		f := s.admin.withToken(s.key("k", c.role)).fetch("POST /get-online-features", "application/json", body)
		if f.reason != c.reason {
			t.Errorf("%s reads %s: %+v, want %q", c.role, c.view, f, c.reason)
		}
	}
	for name, reason := range map[string]string{
		"a": "", "a_user": "", "ab": "UNKNOWN_FEATURE_SERVICE", "ab_user": "UNKNOWN_FEATURE_SERVICE", "ab.*": denied,
	} {
		body := `{"feature_service":"` + name + `","entities":{"user":["u"]}}`
		f := s.admin.withToken(s.key("k", "read:app/a")).fetch("POST /get-online-features", "application/json", body)
		if f.reason != reason {
			t.Errorf("the service %s: %+v, want %q", name, f, reason)
		}
	}
}
