package membership

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// ReadAddresses reads what WriteAddresses wrote, for Options.Known. No file means none. What is not an address in it is left
// out: the list is a help, and a damaged one must not keep a node from starting.
func ReadAddresses(path string) ([]string, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("saved member addresses: %w", err)
	}
	defer func() { _ = f.Close() }()
	var all []string
	lines := bufio.NewScanner(io.LimitReader(f, 64<<10))
	for lines.Scan() && len(all) < maxKnown {
		line := strings.TrimSpace(lines.Text())
		if host, _, err := splitHostPort(line, false); err == nil && host != "" {
			all = append(all, line)
		}
	}
	return all, nil
}

// WriteAddresses writes where members are into a file, one HOST:PORT a line, for Options.Remember. The file is the old one or
// the new one; it is not synced, as losing it loses a help.
func WriteAddresses(path string, addresses []string) error {
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+"-*")
	if err != nil {
		return fmt.Errorf("saved member addresses: %w", err)
	}
	_, err = f.WriteString(strings.Join(append(addresses[:len(addresses):len(addresses)], ""), "\n"))
	err = errors.Join(err, f.Close())
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		_ = os.Remove(f.Name())
		return fmt.Errorf("saved member addresses: %w", err)
	}
	return nil
}
