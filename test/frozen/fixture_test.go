package frozen

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
)

const releasesDir = "testdata/releases"

// shape is what a fixture holds.
type shape struct {
	name string
	// nodes has the names of the nodes, and of their data directories.
	nodes []string
}

var (
	standalone = shape{"node", []string{"n1"}}
	threeNodes = shape{"cluster", []string{"n1", "n2", "n3"}}
)

func (s shape) cluster() bool { return len(s.nodes) > 1 }

// sharesArchive reports whether the segments are in the directory "archive" instead of the data directories.
func (s shape) sharesArchive(release string) bool { return s.cluster() && atLeast(release, "0.9.0") }

// hasCertificates reports whether the node checks API keys. It also allows plaintext and anonymous calls.
func (s shape) hasCertificates(release string) bool { return !s.cluster() && atLeast(release, "0.9.0") }

func (s shape) path(release, extension string) string {
	return filepath.Join(releasesDir, release, s.name+extension)
}

// recording is the JSON file of a fixture.
type recording struct {
	GoArch string    `json:"arch"`
	Killed time.Time `json:"killed"`
	// Kinds has the version of each kind that has records.
	Kinds map[string]uint32 `json:"kinds"`
	// Saved has the variables that the release's steps have set.
	Saved map[string]string `json:"saved"`
	// Questions have the release's answers in Want.
	Questions []step `json:"questions"`
}

func (r *recording) write(t *testing.T, path string) {
	var tree any
	must(t, json.Unmarshal(encode(r), &tree))
	must(t, os.WriteFile(path, []byte(format(tree, "")+"\n"), 0o644))
}

func readRecording(t *testing.T, path string) (r recording) {
	text, err := os.ReadFile(path)
	must(t, err)
	r.Saved = map[string]string{}
	must(t, json.Unmarshal(text, &r))
	return r
}

// pack writes the files of a directory to an archive, without their owners.
func pack(t *testing.T, dir, path string) {
	var archive bytes.Buffer
	compressor, err := zstd.NewWriter(&archive, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	must(t, err)
	w := tar.NewWriter(compressor)
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, file fs.DirEntry, err error) error {
		if err != nil || file.IsDir() {
			return err
		}
		info, err := file.Info()
		must(t, err)
		data, err := os.ReadFile(filepath.Join(dir, name))
		must(t, err)
		must(t, w.WriteHeader(&tar.Header{Name: name, Size: info.Size(), Mode: int64(info.Mode()), ModTime: info.ModTime()}))
		_, err = w.Write(data)
		return err
	}))
	must(t, errors.Join(w.Close(), compressor.Close()))
	must(t, os.WriteFile(path, archive.Bytes(), 0o644))
}

// unpack extracts an archive into a temporary directory.
func unpack(t *testing.T, path string) (dir string) {
	dir = t.TempDir()
	archive, err := os.ReadFile(path)
	must(t, err)
	decompressor, err := zstd.NewReader(bytes.NewReader(archive), zstd.WithDecoderConcurrency(1))
	must(t, err)
	defer decompressor.Close()
	for r := tar.NewReader(decompressor); ; {
		header, err := r.Next()
		if errors.Is(err, io.EOF) {
			return dir
		}
		must(t, err)
		data, err := io.ReadAll(r)
		must(t, err)
		name := filepath.Join(dir, header.Name)
		must(t, os.MkdirAll(filepath.Dir(name), 0o700))
		must(t, os.WriteFile(name, data, header.FileInfo().Mode()))
		must(t, os.Chtimes(name, header.ModTime, header.ModTime))
	}
}
