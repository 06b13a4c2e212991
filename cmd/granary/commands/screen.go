package commands

import (
	"fmt"
	"os"
	"time"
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

// detectScreen finds out which standard streams are terminals.
func (a *app) detectScreen() {
	colour := a.Getenv("NO_COLOR") == "" && a.Getenv("TERM") != "dumb"
	errTerminal := isTerminal(a.Err)
	a.screen = screen{
		inTerminal:  isTerminal(a.In),
		outTerminal: isTerminal(a.Out),
		errTerminal: errTerminal,
		width:       widthOf(a.Out),
		errWidth:    widthOf(a.Err),
		out:         paint(colour && isTerminal(a.Out)),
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

// liveLine shows how a long command is going: one line that is written over on a terminal, else a line now and then.
type liveLine struct {
	app   *app
	shown time.Time
	drawn bool
}

func (a *app) newLiveLine() *liveLine { return &liveLine{app: a, shown: time.Now()} }

func (l *liveLine) show(text string) {
	const pause = 5 * time.Second
	switch {
	case l.app.json():
	case l.app.screen.errTerminal:
		fmt.Fprintf(unguarded(l.app.Err), "\r%s\x1b[K", plain(text)) // overwrites the previous line
		l.drawn = true
	case time.Since(l.shown) >= pause:
		l.shown = time.Now()
		fmt.Fprintln(l.app.Err, text)
	}
}

// clear takes the line away.
func (l *liveLine) clear() {
	if l.drawn {
		fmt.Fprint(unguarded(l.app.Err), "\r\x1b[K")
		l.drawn = false
	}
}
