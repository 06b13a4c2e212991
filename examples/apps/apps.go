// Package apps embeds the example apps that serve as templates and run in the demo.
package apps

import "embed"

// Files has a directory for each of [Names]. The patterns leave out what a reader generates by following a README.
//
//go:embed card-fraud/app.yaml store/app.yaml stripe*/app.yaml takeover/app.yaml */README.md */*.awk store/catalog.csv
var Files embed.FS

// Names returns the names of the templates.
func Names() []string {
	return []string{"card-fraud", "store", "stripe", "stripe-checkout", "takeover"}
}

// Source returns the app file of a template, or "" for an unknown name.
func Source(name string) string {
	source, _ := Files.ReadFile(name + "/app.yaml")
	return string(source)
}
