//go:build ignore

// Codecs is a protoc plugin that runs vtprotobuf's generator, and keeps its output small. It skips the cold files.
// Outside the hot files it makes UnmarshalVTUnsafe a wrapper of UnmarshalVT, because a second decoder is over a third
// of the code to compile. Then shareSteps replaces what every decoder repeats.
package main

import (
	"io"
	"log"
	"os"
	"path"
	"slices"
	"strings"

	_ "github.com/planetscale/vtprotobuf/features/marshal"
	_ "github.com/planetscale/vtprotobuf/features/size"
	_ "github.com/planetscale/vtprotobuf/features/unmarshal"
	"github.com/planetscale/vtprotobuf/generator"
	"google.golang.org/protobuf/compiler/protogen"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/pluginpb"
)

// hotFiles have messages that are decoded without copying for each event, call or scanned record.
var hotFiles = strings.Fields(`
	app/v1/app app/v1/decision app/v1/rank broker/v1/broker
	entity/v1/backfill entity/v1/decision entity/v1/entity entity/v1/item_index entity/v1/list entity/v1/prefetch
	merchant/v1/merchant messaging/v1/topic peer/v1/peer product/v1/product remote/v1/request scan/v1/copy
	scan/v1/scan v1/event v1/multiplex v1/stream`)

// coldFiles have only requests and responses that are rare and small, and that no other file's codecs contain. A
// message that a kind stores does not belong here: digests depend on its bytes, and the two encoders differ on -0
// and on invalid UTF-8.
var coldFiles = strings.Fields(`
	app/v1/retraction app/v1/revenue sql/v1/sync v1/deadletter v1/kind v1/repair`)

func isAmong(names []string, file *protogen.File) bool {
	return slices.ContainsFunc(names, func(name string) bool {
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
		if isAmong(coldFiles, file) {
			continue
		}
		features := []string{"marshal", "size", "unmarshal", "wrappers"}
		if isAmong(hotFiles, file) {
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

// run is [protogen.Options.Run], except that it rewrites the generated files.
func run() error {
	input, err := io.ReadAll(os.Stdin)
	if err != nil {
		return err
	}
	request := &pluginpb.CodeGeneratorRequest{}
	if err := proto.Unmarshal(input, request); err != nil {
		return err
	}
	plugin, err := protogen.Options{}.New(request)
	if err != nil {
		return err
	}
	if err := generate(plugin); err != nil {
		return err
	}
	response := plugin.Response()
	for _, file := range response.File {
		if *file.Content, err = shareSteps(file.GetContent()); err != nil {
			return err
		}
	}
	output, err := proto.Marshal(response)
	if err != nil {
		return err
	}
	_, err = os.Stdout.Write(output)
	return err
}

func main() {
	generator.RegisterFeature("wrappers", func(f *generator.GeneratedFile) generator.FeatureGenerator {
		return wrappers{f}
	})
	if err := run(); err != nil {
		log.Fatal(err)
	}
}
