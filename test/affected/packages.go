package main

import (
	"encoding/json"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const module = "github.com/granary-dev/granary"

// graph has the Go packages by their directories, which are relative to the root.
type graph map[string]*goPackage

type goPackage struct {
	// These are as `go list` reports them.
	ImportPath                string
	EmbedPatterns, Deps       []string
	TestGoFiles, XTestGoFiles []string
	TestImports, XTestImports []string

	// reads has the files and directories outside the package that its tests use.
	reads []string
}

// directoryOf returns "" for a package of another project.
func directoryOf(importPath string) string {
	rest, ours := strings.CutPrefix(importPath, module)
	if !ours {
		return ""
	}
	return path.Clean("." + rest)
}

func loadGraph(root string) (graph, error) {
	listed, err := output(root, "go", "list", "-e",
		"-json=ImportPath,EmbedPatterns,Deps,TestGoFiles,XTestGoFiles,TestImports,XTestImports", "./...")
	if err != nil {
		return nil, err
	}
	g := graph{}
	for decoder := json.NewDecoder(strings.NewReader(listed)); decoder.More(); {
		p := &goPackage{}
		err := decoder.Decode(p)
		if err != nil {
			return nil, err
		}
		dir := directoryOf(p.ImportPath)
		g[dir] = p
		for _, name := range slices.Concat(p.TestGoFiles, p.XTestGoFiles) {
			source, err := os.ReadFile(filepath.Join(root, dir, name))
			if err != nil {
				return nil, err
			}
			p.reads = append(p.reads, outsideReads(dir, source)...)
		}
	}
	return g, nil
}

var (
	// relativePath captures the start of a literal such as "../docs/*.md", up to any wildcard.
	relativePath = regexp.MustCompile("[\"`](\\.\\./[\\w./-]*)")
	// anyPath matches a path that is joined from its parts, and a run of the go command.
	anyPath = regexp.MustCompile(`Join\("\.\."|exec\.Command.*"go"`)
)

// outsideReads returns the paths that a test's source names outside its package. The import graph does not show that a
// test reads the manual, or builds the binary.
func outsideReads(dir string, source []byte) (paths []string) {
	if anyPath.Match(source) {
		return []string{"."}
	}
	for _, literal := range relativePath.FindAllSubmatch(source, -1) {
		paths = append(paths, path.Join(dir, string(literal[1])))
	}
	return paths
}

// affectedBy returns the packages whose tests can notice a change of some files, sorted and written as ./DIRECTORY.
func (g graph) affectedBy(files []string) (packages []string) {
	// Every file can change the tests of its own package. Only one that is compiled in reaches the importers.
	owners, recompiled := map[string]bool{}, map[string]bool{}
	for _, file := range files {
		owners[g.ownerOf(file)] = true
		if isSource(file) { // its package may be gone
			recompiled[path.Dir(file)] = true
		}
		for dir, p := range g {
			recompiled[dir] = recompiled[dir] || p.embeds(dir, file)
		}
	}
	differs := func(dir string) bool {
		p := g[dir]
		return recompiled[dir] || p != nil && slices.ContainsFunc(p.Deps, func(dep string) bool {
			return recompiled[directoryOf(dep)]
		})
	}
	for dir, p := range g {
		used := slices.Concat([]string{dir}, p.reads) // a test may build the package that it names
		for _, imported := range slices.Concat(p.TestImports, p.XTestImports) {
			used = append(used, directoryOf(imported))
		}
		if owners[dir] || slices.ContainsFunc(used, differs) || slices.ContainsFunc(files, p.testsRead) {
			packages = append(packages, strings.TrimSuffix("./"+dir, "/."))
		}
	}
	slices.Sort(packages)
	return packages
}

// ownerOf returns the directory of the nearest package that contains a file.
func (g graph) ownerOf(file string) string {
	dir := path.Dir(file)
	for dir != "." && g[dir] == nil {
		dir = path.Dir(dir)
	}
	return dir
}

func isSource(file string) bool {
	return slices.Contains([]string{".go", ".s"}, path.Ext(file)) && !strings.HasSuffix(file, "_test.go")
}

// embeds reports whether the package in dir embeds a file, or would if it existed.
func (p *goPackage) embeds(dir, file string) bool {
	for _, pattern := range p.EmbedPatterns {
		pattern = path.Join(dir, strings.TrimPrefix(pattern, "all:"))
		for name := file; name != "."; name = path.Dir(name) { // a pattern may name a directory
			if matches, _ := path.Match(pattern, name); matches {
				return true
			}
		}
	}
	return false
}

// testsRead compares prefixes, because a test may append to the path that it names.
func (p *goPackage) testsRead(file string) bool {
	return slices.ContainsFunc(p.reads, func(prefix string) bool {
		return prefix == "." || strings.HasPrefix(file, prefix)
	})
}
