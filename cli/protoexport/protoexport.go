// Package protoexport writes the .proto files that a client of this binary needs.
package protoexport

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/jhump/protoreflect/v2/protoprint"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/proto"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// ErrDiffers reports a file that [Write] would have to overwrite.
var ErrDiffers = errors.New("already exists with different content")

// Write exports the API, the kinds and their imports to dir, and returns the sorted import paths. Unless overwrite is
// set, it writes nothing if a file would change: dir may hold the commented originals of the kinds.
func Write(dir string, kinds []*grains.Definition, overwrite bool) ([]string, error) {
	files := collect(kinds)
	names := slices.Sorted(maps.Keys(files))
	sources := map[string][]byte{}
	for _, name := range names {
		if !filepath.IsLocal(name) {
			return nil, fmt.Errorf("import path %q is outside the output directory", name)
		}
		text, err := source(files[name])
		if err != nil {
			return nil, fmt.Errorf("cannot render %s: %w", name, err)
		}
		path := filepath.Join(dir, name)
		if old, err := os.ReadFile(path); err == nil && !overwrite && !bytes.Equal(old, text) {
			return nil, fmt.Errorf("%s %w", path, ErrDiffers)
		}
		sources[path] = text
	}
	for path, text := range sources {
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return nil, err
		}
		if err := os.WriteFile(path, text, 0o644); err != nil {
			return nil, err
		}
	}
	return names, nil
}

// releaseOptions matches the options that date the keys of app files, with their definitions. Only a node reads them,
// and they need descriptor.proto, which some installations of protoc lack.
var releaseOptions = regexp.MustCompile(`(?m) \[\((value_)?added\)[^]]*\]` +
	`|^import "google/protobuf/descriptor.proto";\n` +
	`|^(//.*\n)*extend google\.protobuf\.[^}]*\}\n\n`)

// source prefers the embedded original, because descriptors have no comments.
func source(file protoreflect.FileDescriptor) ([]byte, error) {
	if text, err := proto.Sources.ReadFile(file.Path()); err == nil {
		return releaseOptions.ReplaceAll(text, nil), nil
	}
	var text bytes.Buffer
	err := new(protoprint.Printer).PrintProtoFile(file, &text)
	return text.Bytes(), err
}

type fileSet map[string]protoreflect.FileDescriptor

func collect(kinds []*grains.Definition) fileSet {
	files := fileSet{}
	files.addPackage(granaryv1.File_granary_v1_event_proto)
	files.add(errdetails.File_google_rpc_error_details_proto) // sent as Any, so nothing imports it
	for _, kind := range kinds {
		for _, version := range kind.Versions() {
			files.addPackage(version.StateDescriptor())
			for _, event := range version.Events() {
				files.addPackage(event.Descriptor())
			}
			for _, query := range version.Queries() {
				files.addPackage(query.Descriptor())
				files.addPackage(query.Reply.Descriptor())
			}
		}
	}
	return files
}

// addPackage adds the whole protobuf package of d, because kinds do not declare their replies and stream messages.
func (s fileSet) addPackage(d protoreflect.Descriptor) {
	s.add(d.ParentFile())
	if name := d.ParentFile().Package(); name != "google.protobuf" {
		protoregistry.GlobalFiles.RangeFilesByPackage(name, func(file protoreflect.FileDescriptor) bool {
			s.add(file)
			return true
		})
	}
}

// add adds a file and its transitive imports, except descriptor.proto, which must match the user's compiler.
func (s fileSet) add(file protoreflect.FileDescriptor) {
	if s[file.Path()] != nil || file.Path() == "google/protobuf/descriptor.proto" {
		return
	}
	s[file.Path()] = file
	for i := range file.Imports().Len() {
		s.add(file.Imports().Get(i).FileDescriptor)
	}
}
