// Command progress turns the output of `go test -json` into a line for each package as soon as it ends, and says what
// is running meanwhile. `go test` itself reports packages in the order of its arguments, so a slow one hides the rest.
//
// Its argument is the number of packages. It prints the output of a test only if that fails or never ends, and copies
// the lines that are not JSON. The exit status of `go test` is for the caller to check.
package main

import (
	"bufio"
	"log"
	"os"
	"strconv"
	"time"
)

// silence is the longest time without output.
const silence = 20 * time.Second

func main() {
	total, err := strconv.Atoi(os.Args[len(os.Args)-1])
	if err != nil {
		log.Fatal("usage: go test -json PACKAGE... | progress COUNT")
	}
	lines := make(chan []byte)
	go func() {
		defer close(lines)
		for input := bufio.NewReader(os.Stdin); ; {
			line, err := input.ReadBytes('\n')
			lines <- line
			if err != nil {
				return
			}
		}
	}()

	r, start, timer := newReport(os.Stdout, total), time.Now(), time.NewTimer(silence)
	for {
		select {
		case line, open := <-lines:
			if !open {
				r.finish()
				return
			}
			if r.add(line) {
				timer.Reset(silence)
			}
		case <-timer.C:
			r.waiting(time.Since(start))
			timer.Reset(silence)
		}
	}
}
