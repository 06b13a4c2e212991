package commands

import (
	"os"
	"unicode"

	"golang.org/x/term"
)

// screen is what is known of the terminals behind the standard streams.
type screen struct {
	// in, outTerminal and errTerminal tell whether a person is at the other end.
	inTerminal, outTerminal, errTerminal bool
	// width and errWidth of the terminals behind standard output and standard error in columns; 0 if there is none.
	width, errWidth int
	// out and err paint text for standard output and standard error.
	out, err paint
}

func newScreen(env Environment) screen {
	colour := env.Getenv("NO_COLOR") == "" && env.Getenv("TERM") != "dumb"
	errTerminal := isTerminal(env.Err)
	return screen{
		inTerminal:  isTerminal(env.In),
		outTerminal: isTerminal(env.Out),
		errTerminal: errTerminal,
		width:       widthOf(env.Out),
		errWidth:    widthOf(env.Err),
		out:         paint(colour && isTerminal(env.Out)),
		err:         paint(colour && errTerminal),
	}
}

// isTerminal tells whether a stream, an io.Reader or io.Writer, is a terminal.
func isTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// widthOf is how wide the terminal behind a stream is; 0 if it is none.
func widthOf(stream any) int {
	f, ok := stream.(*os.File)
	if !ok {
		return 0
	}
	width, _, err := term.GetSize(int(f.Fd()))
	if err != nil {
		return 0
	}
	return width
}

// paint is whether text gets colours.
type paint bool

func (p paint) bold(s string) string  { return p.with("1", s) }
func (p paint) red(s string) string   { return p.with("1;31", s) }
func (p paint) green(s string) string { return p.with("32", s) }

func (p paint) with(code, s string) string {
	if !p {
		return s
	}
	return "\x1b[" + code + "m" + s + "\x1b[0m"
}

// isPrintable tells whether a rune may go to a terminal as it is. Controls could move the cursor or lie about the text,
// and so could the marks that turn the direction of writing.
func isPrintable(r rune) bool {
	return unicode.IsPrint(r) || r == '\t'
}
