//go:build !linux || arm

package writeback

import "os"

func start(*os.File) {}
