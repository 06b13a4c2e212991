package e2e

import (
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

var (
	codeBlock   = regexp.MustCompile("(?ms)^ *```.*?^ *```$|\n(?:\n    [^\n]*)+") // fenced or indented
	codeSpan    = regexp.MustCompile("`[^`]*`")
	linkTarget  = regexp.MustCompile(`(?m)(?:\]\(|^\[[^\]^]+\]: +)([^)\s]+)`)
	heading     = regexp.MustCompile(`(?m)^#+ +(.+?) *$`)
	notInAnchor = regexp.MustCompile(`\]\([^)]*\)|[^\pL\pN _-]`)
)

func TestMarkdownLinks(t *testing.T) {
	for _, link := range brokenLinks(t, os.DirFS("../..")) {
		t.Errorf("broken link in %s", link)
	}
}

func TestBrokenLinksAreFound(t *testing.T) {
	got := brokenLinks(t, fstest.MapFS{
		"a.md": {Data: []byte("# 1. Use `x`\n# B\n# B\n```\n# code\n[x](no)\n```\n`f[T](no)` [x](#b-1) [x](#code)")},
		"d/b.md": {Data: []byte(
			"[x](../a.md#1-use-x) [x](../d/) [x](https://example.com) [`x`](a.md)\n[x]: ../a.md#c")},
	})
	if want := []string{"a.md: #code", "d/b.md: a.md", "d/b.md: ../a.md#c"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// brokenLinks lists the relative links whose file or heading does not exist.
func brokenLinks(t *testing.T, root fs.FS) (broken []string) {
	err := fs.WalkDir(root, ".", func(page string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{".git", "build", "dist", "node_modules", ".venv"}, entry.Name()):
			return fs.SkipDir
		case path.Ext(page) != ".md":
			return nil
		}
		text, err := fs.ReadFile(root, page)
		prose := codeSpan.ReplaceAll(codeBlock.ReplaceAll(text, nil), nil)
		for _, match := range linkTarget.FindAllStringSubmatch(string(prose), -1) {
			if link, err := url.Parse(match[1]); err != nil || !link.IsAbs() && !resolves(root, page, link) {
				broken = append(broken, page+": "+match[1])
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return broken
}

func resolves(root fs.FS, page string, link *url.URL) bool {
	if link.Path != "" {
		page = path.Join(path.Dir(page), link.Path)
	}
	if link.Fragment == "" || path.Ext(page) != ".md" {
		_, err := fs.Stat(root, page)
		return err == nil
	}
	text, err := fs.ReadFile(root, page)
	return err == nil && slices.Contains(anchors(text), link.Fragment)
}

// anchors derives the anchors of a page from its headings, as GitHub does.
func anchors(page []byte) (all []string) {
	seen := map[string]int{}
	for _, match := range heading.FindAllStringSubmatch(string(codeBlock.ReplaceAll(page, nil)), -1) {
		anchor := strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(match[1]), ""), " ", "-")
		if seen[anchor]++; seen[anchor] > 1 {
			anchor = fmt.Sprint(anchor, "-", seen[anchor]-1)
		}
		all = append(all, anchor)
	}
	return all
}
