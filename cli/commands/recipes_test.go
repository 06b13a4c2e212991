package commands

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

const newKeyTest = "a new key"

var (
	headingOrBlock = regexp.MustCompile("(?ms)^#+ ([^\n]+)|^ *```([^\n]*)\n(.*?)^ *```$")
	yamlHeredoc    = regexp.MustCompile(`(?ms)^cat (>>?) ?\S+\.ya?ml <<[^\n]+\n(.*?)^[A-Z]+$`)
	scriptFence    = regexp.MustCompile(`^python ([\w.]+\.star)$`)
	yamlFence      = regexp.MustCompile(`^ya?ml\b`)
	yamlDiffFence  = regexp.MustCompile(`^diff .*\.ya?ml$`)
	// notAnApp matches the configuration files of nodes, connectors and Feast by their first key.
	notAnApp = regexp.MustCompile(`^(data_dir|kafka|webhooks|project):`)
)

// TestRecipes runs every app, fragment of an app and edit of an app in the manual with "granary app test".
//
// The fixtures of DIR/PAGE.md are in testdata/recipes/DIR/PAGE.yaml, under the heading of their recipe. A fixture is
// merged into its recipe, and adds tests and whatever a fragment lacks. An edit applies to the page's previous recipe,
// or to the text under its fixture's key "before".
func TestRecipes(t *testing.T) {
	root := os.DirFS("../..")
	for _, pattern := range []string{"README.md", "docs/guides/*.md", "docs/reference/*.md"} {
		pages, err := fs.Glob(root, pattern)
		if err != nil || len(pages) == 0 {
			t.Fatalf("no page matches %s: %v", pattern, err)
		}
		for _, page := range pages {
			text, err := fs.ReadFile(root, page)
			if err != nil {
				t.Fatal(err)
			}
			name := strings.TrimSuffix(strings.TrimPrefix(page, "docs/"), ".md")
			path := "testdata/recipes/" + name + ".yaml"
			fixtures, err := os.ReadFile(path)
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				t.Fatal(err)
			}
			t.Run(name, func(t *testing.T) {
				if err := runRecipes(t, string(text), fixtures); err != nil {
					t.Errorf("%s, with the fixtures in %s:\n%v", page, path, err)
				}
			})
		}
	}
}

func TestRecipesThatAreWrongOrUntestedFail(t *testing.T) {
	const (
		entities = "entities: {k: {key: k, features: {n: {count: e}}}}\n"
		page     = "# A\n```yaml\n" + entities + "```\n"
		fixture  = "A: {events: {e: {fields: {k: int}}}, tests: {a new key: [{get: k, key: 1, expect: {features: {n: 0}}}]}}"
	)
	for _, c := range []struct{ page, fixtures, want string }{
		{page, fixture, "<nil>"},
		{page, "", "A: no test"},
		{page + page, fixture, "A (2): no test"},
		{"# A\n```sh\ncat >app.yaml <<EOF\n" + entities + "EOF\n```", "", "A: no test"},
		{page, strings.Replace(fixture, newKeyTest, "other", 1), "A: no test"},
		{strings.Replace(page, "count: e", "max: e.k", 1), fixture, "want 0, got null"},
		{page + "```diff app.yaml\n-x\n```", fixture, "the diff does not apply"},
		{"# A", fixture, "A: the fixture has no recipe"},
	} {
		if got := fmt.Sprint(runRecipes(t, c.page, []byte(c.fixtures))); !strings.Contains(got, c.want) {
			t.Errorf("%s\ngot %s, want %s", c.page, got, c.want)
		}
	}
}

type recipeForm int

const (
	standalone recipeForm = iota
	appendedLines
	diffLines
)

type recipe struct {
	name, text string
	form       recipeForm
}

// recipesOf names each recipe after its heading, with " (2)" for the second one under it.
func recipesOf(page string) (recipes []recipe) {
	heading, seen := "", map[string]int{}
	add := func(text string, form recipeForm) {
		if notAnApp.MatchString(text) {
			return
		}
		seen[heading]++
		name := heading
		if seen[heading] > 1 {
			name = fmt.Sprintf("%s (%d)", heading, seen[heading])
		}
		recipes = append(recipes, recipe{name, text, form})
	}
	for _, match := range headingOrBlock.FindAllStringSubmatch(page, -1) {
		switch title, fence, body := match[1], match[2], match[3]; {
		case title != "":
			heading = title
		case yamlFence.MatchString(fence):
			add(body, standalone)
		case yamlDiffFence.MatchString(fence):
			add(body, diffLines)
		default:
			for _, heredoc := range yamlHeredoc.FindAllStringSubmatch(body, -1) {
				add(heredoc[2], map[string]recipeForm{">": standalone, ">>": appendedLines}[heredoc[1]])
			}
		}
	}
	return recipes
}

// apply returns the file that a reader has after this recipe. An edit drops the tests of the previous file.
func (r recipe) apply(previous string) (string, error) {
	if i := strings.Index(previous, "\ntests:"); i >= 0 {
		previous = previous[:i+1]
	}
	switch r.form {
	case standalone:
		return r.text, nil
	case appendedLines:
		return previous + r.text, nil
	}
	var before, after string
	for line := range strings.Lines(r.text) {
		if line[0] != '+' {
			before += line[1:]
		}
		if line[0] != '-' {
			after += line[1:]
		}
	}
	if !strings.Contains(previous, before) {
		return "", errors.New("the diff does not apply")
	}
	return strings.Replace(previous, before, after, 1), nil
}

func runRecipes(t *testing.T, page string, fixtureFile []byte) error {
	var fixtures map[string]yaml.Node
	err := yaml.Unmarshal(fixtureFile, &fixtures)
	if err != nil {
		return err
	}
	var failures []error
	var file string
	dir := saveScripts(t, page)
	for _, r := range recipesOf(page) {
		fixture := fixtures[r.name]
		delete(fixtures, r.name)
		if i := valueIndex(&fixture, "before"); i > 0 {
			file = fixture.Content[i].Value
			fixture.Content = slices.Delete(fixture.Content, i-1, i+1)
		}
		file, err = r.apply(file)
		if err == nil {
			err = runRecipe(t, dir, file, &fixture)
		}
		if err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", r.name, err))
		}
	}
	for name := range fixtures {
		failures = append(failures, fmt.Errorf("%s: the fixture has no recipe", name))
	}
	return errors.Join(failures...)
}

// saveScripts returns a directory with the scripts of a page's actors.
func saveScripts(t *testing.T, page string) (dir string) {
	dir = t.TempDir()
	for _, match := range headingOrBlock.FindAllStringSubmatch(page, -1) {
		name := scriptFence.FindStringSubmatch(match[2])
		if name == nil {
			continue
		}
		err := os.WriteFile(filepath.Join(dir, name[1]), []byte(match[3]), 0o600)
		if err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func runRecipe(t *testing.T, dir, file string, fixture *yaml.Node) error {
	var document yaml.Node
	err := yaml.Unmarshal([]byte(file), &document)
	if err != nil {
		return err
	}
	app := document.Content[0]
	addMissingKeys(app, fixture)
	if i := valueIndex(app, "tests"); i < 0 || valueIndex(app.Content[i], newKeyTest) < 0 {
		return fmt.Errorf("no test named %q; add one that shows what a key without events gets", newKeyTest)
	}
	source, err := yaml.Marshal(app)
	if err != nil {
		return err
	}
	if valueIndex(app, "app") < 0 {
		source = append(source, "app: recipe\n"...)
	}
	err = os.WriteFile(filepath.Join(dir, "app.yaml"), source, 0o600)
	if err != nil {
		return err
	}
	s := &session{t: t, dir: dir, target: "no-target"}
	out := s.granary("app test DIR/app.yaml", "")
	if !strings.Contains(out, " 0 failed\nexit 0") {
		return fmt.Errorf("failures or warnings:\n%s\n%s", out, source)
	}
	return nil
}

// addMissingKeys merges two mappings at every depth. It never replaces a value, so a fixture cannot correct a recipe.
func addMissingKeys(to, from *yaml.Node) {
	if to.Kind != yaml.MappingNode || from.Kind != yaml.MappingNode {
		return
	}
	for pair := range slices.Chunk(from.Content, 2) {
		if i := valueIndex(to, pair[0].Value); i > 0 {
			addMissingKeys(to.Content[i], pair[1])
		} else {
			to.Content = append(to.Content, pair...)
		}
	}
}

// valueIndex returns the index of a key's value in the content of a mapping, or -1.
func valueIndex(mapping *yaml.Node, key string) int {
	for i := 0; i < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key {
			return i + 1
		}
	}
	return -1
}
