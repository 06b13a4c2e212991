package writeback

import (
	"errors"
	"os"
	"testing"
)

func TestOnlyLargeFilesAreWrittenBackInSteps(t *testing.T) {
	plain, err := os.CreateTemp(t.TempDir(), "")
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Close()
	f, steps, half := New(plain), 0, make([]byte, stepBytes/2)
	f.start = func(file *os.File) {
		steps++
		start(file)
	}
	for written := stepBytes; written <= freeBytes+3*stepBytes; written += stepBytes {
		_, appendErr := f.Write(half)
		_, overwriteErr := f.WriteAt(half, 0)
		err = errors.Join(appendErr, overwriteErr)
		if want := max(0, (written-freeBytes)/stepBytes+1); err != nil || steps != want {
			t.Fatalf("%d steps after %d bytes, want %d; error %v", steps, written, want, err)
		}
	}
}
