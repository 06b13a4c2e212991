package cli

import (
	"context"
	"fmt"
	"os"
	"sync"
	"time"
	"unicode"

	"golang.org/x/term"

	"github.com/granary-dev/granary/internal/retry"
)

// Screen is what is known of the terminals behind the standard streams.
type Screen struct {
	// in, outTerminal and errTerminal tell whether a person is at the other end.
	InTerminal, OutTerminal, ErrTerminal bool
	// Width and errWidth of the terminals behind standard output and standard error in columns; 0 if there is none.
	Width, ErrWidth int
	// Out and err paint text for standard output and standard error.
	Out, Err Paint
}

// DetectScreen finds out which standard streams are terminals.
func (a *App) DetectScreen() {
	colour := a.Getenv("NO_COLOR") == "" && a.Getenv("TERM") != "dumb"
	errTerminal := isTerminal(a.Err)
	a.Screen = Screen{
		InTerminal:  isTerminal(a.In),
		OutTerminal: isTerminal(a.Out),
		ErrTerminal: errTerminal,
		Width:       widthOf(a.Out),
		ErrWidth:    widthOf(a.Err),
		Out:         Paint(colour && isTerminal(a.Out)),
		Err:         Paint(colour && errTerminal),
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

// Paint is whether text gets colours.
type Paint bool

// Bold marks titles and names.
func (p Paint) Bold(s string) string { return p.with("1", s) }

// Red marks problems.
func (p Paint) Red(s string) string { return p.with("1;31", s) }

// Green marks successes.
func (p Paint) Green(s string) string { return p.with("32", s) }

func (p Paint) with(code, s string) string {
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

// LiveLine shows how a long command is going: one line that is written over on a terminal, else a line now and then.
type LiveLine struct {
	app   *App
	shown time.Time
	drawn bool
}

// NewLiveLine returns a progress line on standard error.
func (a *App) NewLiveLine() *LiveLine { return &LiveLine{app: a, shown: time.Now()} }

// Show replaces the progress text. Under -o json it does nothing.
func (l *LiveLine) Show(text string) {
	const pause = 5 * time.Second
	switch {
	case l.app.JSON():
	case l.app.Screen.ErrTerminal:
		fmt.Fprintf(Unguarded(l.app.Err), "\r%s\x1b[K", Plain(text)) // overwrites the previous line
		l.drawn = true
	case time.Since(l.shown) >= pause:
		l.shown = time.Now()
		fmt.Fprintln(l.app.Err, text)
	}
}

// Follow shows text every half second during a blocking call. stop cancels the context of text, and clears the line.
func (l *LiveLine) Follow(ctx context.Context, text func(context.Context) string) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var following sync.WaitGroup
	following.Go(func() {
		for retry.Sleep(ctx, 500*time.Millisecond) {
			l.Show(text(ctx))
		}
	})
	return func() {
		cancel()
		following.Wait()
		l.Clear()
	}
}

// Waiting shows what a blocking call waits for, until stop is called.
func (a *App) Waiting(ctx context.Context, text string) (stop func()) {
	return a.NewLiveLine().Follow(ctx, func(context.Context) string { return text })
}

// Clear takes the line away.
func (l *LiveLine) Clear() {
	if l.drawn {
		fmt.Fprint(Unguarded(l.app.Err), "\r\x1b[K")
		l.drawn = false
	}
}
