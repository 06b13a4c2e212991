package commands

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	examples "github.com/granary-dev/granary/examples/apps"
)

func TestTemplatesPassTheirTests(t *testing.T) {
	for _, name := range examples.Names() {
		s := &session{t: t, target: "127.0.0.1:1", dir: t.TempDir()}
		s.expect("app init --template "+name, "", examples.Source(name)+"stderr:\nnext: ")
		s.expect("app init --dir DIR/new/app --template "+name, "", "granary app test app.yaml")
		out := s.granary("app test DIR/new/app/app.yaml", "")
		if !strings.Contains(out, "tests passed, 0 failed") || strings.Contains(out, "warning") {
			t.Errorf("%s:\n%s", name, out)
		}
	}
}

func TestPrintedTemplateSaysWhatElseItNeeds(t *testing.T) {
	s := &session{t: t, target: "127.0.0.1:1", dir: t.TempDir()}
	s.expect("app init --template store", "", "next: save the app as app.yaml")
	s.expect("app init --template wallet", "", "next: the app also needs wallet.star; to write all its files, add --dir")
	s.expect("app init --template checkout --dir DIR", "", "run the commands at the top of app.yaml")
	s.expect("app init --template wallet -o json", "", `"wallet.star": "# The methods of a wallet`)
}

func TestTemplateIsRenamed(t *testing.T) {
	s := &session{t: t, target: "127.0.0.1:1", dir: t.TempDir()}
	s.expect("app init --template store --name my-shop --dir DIR -o json", "", `"app": "my-shop"`)
	for file, wants := range map[string][]string{
		"app.yaml":        {"$schema=app.schema.json\n", "\napp: my-shop\n", "store: declared"},
		"README.md":       {"for a store\n", "import app my-shop catalog", "app show my-shop --revenue\n"},
		"app.schema.json": {`"title": "Granary app"`},
	} {
		text, err := os.ReadFile(filepath.Join(s.dir, file))
		for _, want := range wants {
			if !strings.Contains(string(text), want) {
				t.Errorf("%s lacks %q (error: %v)", file, want, err)
			}
		}
	}
}

func TestTemplateRenamesItsRoutes(t *testing.T) {
	s := &session{t: t, target: "127.0.0.1:1", dir: t.TempDir()}
	s.expect("app init --template stripe --name billing --dir DIR", "", "README.md")
	text, err := os.ReadFile(filepath.Join(s.dir, "README.md"))
	if !strings.Contains(string(text), "/apps/billing/sources/") || strings.Contains(string(text), "/apps/charges") {
		t.Errorf("got %s, %v", text, err)
	}
}

func TestTemplateOverwritesNothing(t *testing.T) {
	s := &session{t: t, target: "127.0.0.1:1", dir: t.TempDir()}
	path := filepath.Join(s.dir, "app.yaml")
	err := os.WriteFile(path, []byte("mine"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	s.expect("app init --template store --dir DIR", "", "app.yaml: file exists")
	text, _ := os.ReadFile(path)
	files, _ := os.ReadDir(s.dir)
	if string(text) != "mine" || len(files) != 1 {
		t.Errorf("app.yaml has %q, and the directory has %v", text, files)
	}
}

func TestTemplateUsage(t *testing.T) {
	s := &session{t: t, target: "127.0.0.1:1", dir: t.TempDir()}
	s.expect("app init --template card_fraud", "", `did you mean "card-fraud"`)
	s.expect("app init --template store --from DIR/a.csv", "", "--from applies to a data file")
	s.expect("app init --template store --name Shop", "", "invalid --name")
	s.expect("app init --from DIR/a.csv --dir DIR", "", "--dir needs --template")
}

func TestAppSchemaNeedsNoNode(t *testing.T) {
	s := &session{t: t, target: "127.0.0.1:1", dir: "none"}
	s.expect("app schema", "", `"$schema": "http://json-schema.org/draft-07/schema#"`)
}

func TestNullThatClearsNothingGetsAWarning(t *testing.T) {
	run := startLimitApp(t)
	run("app apply ../../examples/apps/store/app.yaml --wait", "", "exit 0")
	const send = "app send store catalog - --wait"
	run(send, `{"item":"tee","price":null,"stock":5}`, "price is null, but the feature price keeps its value")
	whole := run(send, `{"item":"tee","category":"tops","price":null,"stock":5}`, "exit 0")
	if strings.Contains(whole, "warning") {
		t.Errorf("a whole record gets %s", whole)
	}
}
