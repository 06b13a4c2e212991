// Package apps embeds the example apps that serve as templates and run in the demo.
package apps

import (
	"embed"
	"io/fs"
	"path"
)

// Files has the files of each of [Names]. The patterns leave out what a reader generates by following a README.
//
//go:embed card-fraud/app.yaml store/app.yaml stripe*/app.yaml takeover/app.yaml */README.md */*.awk store/catalog.csv
//go:embed *.yaml *.star
var Files embed.FS

// Names returns the names of the templates.
func Names() []string {
	return []string{"card-fraud", "checkout", "store", "stripe", "stripe-checkout", "takeover", "wallet"}
}

// Source returns the app file of a template, or "" for an unknown name.
func Source(name string) string { return Template(name)["app.yaml"] }

// Template returns the text of each file of a template, by the name that it gets in a project. A template is the
// directory NAME, or the files NAME.yaml and NAME.*, which are its scripts.
func Template(name string) map[string]string {
	inDirectory, _ := fs.Glob(Files, name+"/*") // reading embedded files cannot fail
	loose, _ := fs.Glob(Files, name+".*")
	files := map[string]string{}
	for _, file := range append(inDirectory, loose...) {
		text, _ := Files.ReadFile(file)
		if file == name+".yaml" {
			file = "app.yaml"
		}
		files[path.Base(file)] = string(text)
	}
	return files
}
