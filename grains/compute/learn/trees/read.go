package trees

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"

	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

const (
	// maxFile bounds a file after decompression. XGBoost's JSON for maxNodes nodes has about 11 MiB.
	maxFile = 32 << 20
	// maxEncoded keeps a model within one event. A node takes up to 22 bytes.
	maxEncoded = 3584 << 10
	maxNodes   = 160_000
	maxInputs  = 10_000
	// maxList bounds each list in a file, and the members of all category sets together.
	maxList = 1 << 20
)

const (
	saveInstead = `save the model with XGBoost's save_model("model.json") or LightGBM's Booster.save_model("model.txt")`
	trainFewer  = "train fewer or smaller trees"
	trainSingle = "train a binary classifier, a ranker or a regression with one target"
)

var (
	errFileSize = fmt.Errorf("the uncompressed model file is larger than %d MiB; %s", maxFile>>20, trainFewer)
	errNodes    = fmt.Errorf("the model has more than %d nodes, including leaves; %s", maxNodes, trainFewer)
	errEncoded  = fmt.Errorf("the model is too large to store (limit: %.1f MiB); %s, or use fewer categories",
		float64(maxEncoded)/(1<<20), trainFewer)
	errOutputs = errors.New("multiclass and multi-target models are not supported; " + trainSingle)
)

// Read converts a model file of XGBoost (JSON or UBJSON) or LightGBM (text), which may be compressed with gzip.
// An error gives the reason for refusing the file, and the remedy.
func Read(data []byte) (*treesv1.Ensemble, error) {
	// A client may compress a file that is compressed already.
	for i := 0; i < 2 && bytes.HasPrefix(data, []byte("\x1f\x8b")); i++ {
		r, err := gzip.NewReader(bytes.NewReader(data))
		if err == nil {
			data, err = io.ReadAll(io.LimitReader(r, maxFile+1))
		}
		if err != nil {
			return nil, corrupt("gzip: %w", err)
		}
		if len(data) > maxFile {
			break
		}
	}
	if len(data) > maxFile {
		return nil, errFileSize
	}
	data = bytes.TrimLeft(data, "\ufeff \t\r\n")
	starts := func(prefixes ...string) bool {
		for _, prefix := range prefixes {
			if bytes.HasPrefix(data, []byte(prefix)) {
				return true
			}
		}
		return false
	}
	what := "is not in a known model format"
	switch {
	case starts("{L", "{l", "{I", "{i", "{U"):
		text, err := ubjsonToJSON(data)
		if err != nil {
			return nil, err
		}
		return readXGBoost(string(text))
	case starts("{"):
		return readXGBoost(string(data))
	case starts("tree\n", "tree\r\n"):
		return readLightGBM(string(data))
	case len(data) == 0:
		what = "is empty"
	case starts("\x80", "\x78\x01", "\x78\x5e", "\x78\x9c", "\x78\xda"):
		what = "is a pickle or joblib file, which only Python can load"
	case starts("binf", "\x00\x00\x00\x3f"):
		what = "is in XGBoost's old binary format"
	case starts("[", "booster[", "0:"):
		what = "is a dump of trees, which lacks the objective and the base score"
	case starts("\xff\xfe", "\xfe\xff"):
		what = "is encoded in UTF-16"
	}
	return nil, fmt.Errorf("the file %s; %s", what, saveInstead)
}

func corrupt(format string, args ...any) error {
	return fmt.Errorf("the model file is corrupt: %w; save it again", fmt.Errorf(format, args...))
}

func unsupportedObjective(name string) error {
	return fmt.Errorf("the objective %.40q is not supported; %s", name, trainSingle)
}
