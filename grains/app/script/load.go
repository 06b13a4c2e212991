package script

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"go.starlark.net/starlark"
	"go.starlark.net/syntax"

	"github.com/granary-dev/granary/internal/charset"
	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// loader compiles a script and the files that it loads. Their top levels share the steps of one run.
type loader struct {
	run  *run
	read func(path string) (string, error)
	// units has the shared files by their paths.
	units map[string]*unit
	// loading has the paths of the files whose loads are in progress.
	loading []string
}

// unit is a compiled file.
type unit struct {
	text     string
	globals  starlark.StringDict
	mentions map[string]*mentions
	// imports has the names that the file loads. They are predeclared for it, so none of them becomes a method.
	imports map[string]imported
}

type imported struct {
	from *unit
	name string
	at   syntax.Position
}

func (l *loader) compile(file, text string) (*unit, error) {
	parsed, err := dialect.Parse(file, charset.TrimMark(text), 0)
	if err != nil {
		return nil, err
	}
	u := &unit{text: text, imports: map[string]imported{}}
	l.loading = append(l.loading, path.Clean(file))
	parsed.Stmts, err = l.takeLoads(u, parsed)
	l.loading = l.loading[:len(l.loading)-1]
	if err == nil {
		u.mentions, err = rewrite(parsed)
	}
	if err == nil {
		u.globals, err = l.execute(u, parsed)
	}
	return u, err
}

// takeLoads returns the other statements.
func (l *loader) takeLoads(u *unit, parsed *syntax.File) (others []syntax.Stmt, _ error) {
	for _, s := range parsed.Stmts {
		load, isLoad := s.(*syntax.LoadStmt)
		if !isLoad {
			others = append(others, s)
			continue
		}
		from, err := l.load(parsed.Path, load)
		if err == nil {
			err = u.addImports(from, load)
		}
		if err != nil {
			return nil, err
		}
	}
	return others, nil
}

func (l *loader) load(by string, load *syntax.LoadStmt) (*unit, error) {
	file := path.Join(path.Dir(by), load.ModuleName())
	if u := l.units[file]; u != nil {
		return u, nil
	}
	text, err := "", l.checkPath(load.ModuleName(), file)
	if err == nil {
		text, err = l.read(file)
	}
	if err != nil {
		return nil, errorAt(load.Load, "cannot load %q: %v", excerpt.Of(load.ModuleName()), err)
	}
	l.units[file], err = l.compile(file, text)
	return l.units[file], err
}

// checkPath takes a path as a script spells it, and relative to the app's directory.
func (l *loader) checkPath(spelled, file string) error {
	switch cycle := slices.Index(l.loading, file); {
	case path.IsAbs(spelled) || strings.ContainsAny(spelled, `\:`):
		return errors.New("write a path relative to this file, with / between directories")
	case path.IsAbs(file) || strings.HasPrefix(file, "../"):
		return errors.New("it is outside the directory of the app file; move it there")
	case path.Ext(file) != ".star":
		return errors.New("the name of a shared file must end in .star")
	case cycle >= 0:
		return fmt.Errorf("the files load each other: %s, %s; move what they share into another file",
			strings.Join(l.loading[cycle:], ", "), file)
	case len(l.units)+len(l.loading) > MaxSharedFiles:
		return fmt.Errorf("the script loads more than %d files; merge some", MaxSharedFiles)
	}
	return nil
}

func (u *unit) addImports(from *unit, load *syntax.LoadStmt) error {
	for i, name := range load.From {
		local := load.To[i].Name
		switch {
		case strings.HasPrefix(name.Name, "_"):
			return errorAt(name.NamePos, "%s is private to %s; drop its _ to share it", name.Name, load.ModuleName())
		case !from.globals.Has(name.Name):
			return errorAt(name.NamePos, "%s: %s", load.ModuleName(),
				spelling.Unknown("name", name.Name, from.globals.Keys()))
		case u.imports[local].from != nil:
			return errorAt(name.NamePos, "%s is loaded twice; rename one, as in other = %q", local, name.Name)
		}
		u.imports[local] = imported{from, name.Name, name.NamePos}
	}
	return nil
}

// execute runs the top level of a rewritten file, and returns its frozen globals.
func (l *loader) execute(u *unit, parsed *syntax.File) (starlark.StringDict, error) {
	known := maps.Clone(predeclared)
	for local, i := range u.imports {
		known[local] = i.from.globals[i.name]
	}
	compiled, err := starlark.FileProgram(parsed, known.Has)
	if err != nil {
		return nil, err
	}
	globals, err := compiled.Init(&l.run.thread, known)
	if err != nil {
		return nil, err
	}
	for _, name := range globals.Keys() { // freezing visits a shared tuple once for each path to it
		if i, loaded := u.imports[name]; loaded {
			return nil, errorAt(i.at, "%s is both loaded and defined here; rename it, as in other = %q", name, i.name)
		}
		_, err := l.run.weigh(globals[name])
		if err != nil {
			return nil, &Error{parsed.Path, 1, fmt.Sprintf("the value of %s is too large: %v", name, err)}
		}
	}
	globals.Freeze()
	return globals, nil
}

func (l *loader) shared() (files []*appv1.SharedFile) {
	for _, file := range slices.Sorted(maps.Keys(l.units)) {
		files = append(files, &appv1.SharedFile{Path: file, Text: l.units[file].text})
	}
	return files
}

// reachable returns the mentions of all of a script, and of the parts of shared files that it names, directly or not.
// A shared file may have functions for other actors, with callbacks that this one lacks.
func (u *unit) reachable() (all []*mentions) {
	seen := map[*mentions]bool{nil: true}
	var visit func(u *unit, name string)
	visit = func(u *unit, name string) {
		if i, loaded := u.imports[name]; loaded {
			u, name = i.from, i.name
		}
		m, isFunction := u.mentions[name]
		if !isFunction && u.globals.Has(name) {
			m = u.mentions[""]
		}
		if seen[m] {
			return
		}
		seen[m], all = true, append(all, m)
		for _, used := range slices.Sorted(maps.Keys(m.names)) {
			visit(u, used)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(u.mentions)) {
		visit(u, name)
	}
	return all
}
