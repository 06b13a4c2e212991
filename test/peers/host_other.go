//go:build !linux

package main

import (
	"errors"
	"syscall"
)

func endWithParent(*syscall.SysProcAttr) {}

func checkMachine(string) error {
	return errors.New("the benchmark reads CPU time from /proc, so it needs Linux")
}
