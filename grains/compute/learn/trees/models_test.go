//go:build models

package trees

import (
	"os"
	"os/exec"
	"testing"
)

// TestModelsMatchLibraries trains models with XGBoost and LightGBM. Run it with `make test-models`.
func TestModelsMatchLibraries(t *testing.T) {
	python, dir := os.Getenv("MODELS_PYTHON"), t.TempDir()
	if python == "" {
		t.Fatal("set MODELS_PYTHON to a Python with xgboost, lightgbm, pandas and scikit-learn, or run make test-models")
	}
	train := exec.CommandContext(t.Context(), python, "testdata/train.py", dir)
	train.Env = append(os.Environ(), "OMP_NUM_THREADS=1", "OPENBLAS_NUM_THREADS=1")
	if out, err := train.CombinedOutput(); err != nil {
		t.Fatalf("train.py: %v\n%s", err, out)
	}
	compareWithLibraries(t, dir)
}
