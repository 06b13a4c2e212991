//go:build !linux

package sql

func isTmpfs(string) bool { return false }
