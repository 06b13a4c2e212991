//go:build ignore

// Codecs is a protoc plugin that runs vtprotobuf's generator. Outside the hot files it makes UnmarshalVTUnsafe a
// wrapper of UnmarshalVT, because a second decoder is over a third of the code to compile.
package main

import (
	"path"
	"slices"
	"strings"

	_ "github.com/planetscale/vtprotobuf/features/marshal"
	_ "github.com/planetscale/vtprotobuf/features/size"
	_ "github.com/planetscale/vtprotobuf/features/unmarshal"
	"github.com/planetscale/vtprotobuf/generator"
	"google.golang.org/protobuf/compiler/protogen"
)

// hotFiles have messages that are decoded without copying for each event, call or scanned record.
var hotFiles = strings.Fields(`
	app/v1/app app/v1/decision app/v1/rank broker/v1/broker
	entity/v1/backfill entity/v1/decision entity/v1/entity entity/v1/item_index entity/v1/list entity/v1/prefetch
	merchant/v1/merchant messaging/v1/topic peer/v1/peer product/v1/product remote/v1/request scan/v1/copy
	scan/v1/scan v1/event v1/multiplex v1/stream`)

func isHot(file *protogen.File) bool {
	return slices.ContainsFunc(hotFiles, func(name string) bool {
		return file.Desc.Path() == path.Join("granary", name+".proto")
	})
}

type wrappers struct{ *generator.GeneratedFile }

func (w wrappers) GenerateFile(file *protogen.File) bool {
	w.write(file.Messages)
	return len(file.Messages) > 0
}

func (w wrappers) write(messages []*protogen.Message) {
	for _, m := range messages {
		w.write(m.Messages)
		if !m.Desc.IsMapEntry() {
			w.P()
			w.P("func (m *", m.GoIdent, ") UnmarshalVTUnsafe(data []byte) error { return m.UnmarshalVT(data) }")
		}
	}
}

func generate(plugin *protogen.Plugin) error {
	// A generator notes the packages of all files when it is created, and writes only those that are left when it runs.
	all := plugin.Files
	for _, file := range all {
		features := []string{"marshal", "size", "unmarshal", "wrappers"}
		if isHot(file) {
			features = []string{"marshal", "size", "unmarshal", "unmarshal_unsafe"}
		}
		g, err := generator.NewGenerator(plugin, features, &generator.Config{})
		if err != nil {
			return err
		}
		plugin.Files = []*protogen.File{file}
		g.Generate()
		plugin.Files = all
	}
	return nil
}

func main() {
	generator.RegisterFeature("wrappers", func(f *generator.GeneratedFile) generator.FeatureGenerator {
		return wrappers{f}
	})
	protogen.Options{}.Run(generate)
}
