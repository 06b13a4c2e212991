package lru

import "testing"

func TestCache(t *testing.T) {
	c := New[string, string](10)
	want := func(values string) {
		t.Helper()
		if got := c.Get("a") + c.Get("b") + c.Get("c"); got != values {
			t.Fatalf("got %q, want %q", got, values)
		}
	}
	c.Put("a", "x", 9)
	c.Put("a", "A", 5)
	c.Put("b", "B", 5)
	want("AB")
	c.Get("a")
	c.Put("c", "C", 1)
	want("AC")
	c.Delete("a")
	c.Put("b", "B", 9)
	want("BC")
	c.Put("a", "A", 11)
	want("")
}
