package commands

import (
	"context"
	"strings"
	"time"

	tea "charm.land/bubbletea/v2"
)

// topModel is `granary top` on a terminal: frames come one after the other, keys in between.
type topModel struct {
	ctx   context.Context
	watch *topWatch
	every time.Duration
	asked string // the first address, said until there is a frame

	screen topScreen
	frame  *topFrame
	// failed is why there is no newer frame, nil while frames come.
	failed error
}

// topFrameMsg is a frame that came, or why none did.
type topFrameMsg struct {
	frame *topFrame
	moved []string
	err   error
}

// topTickMsg asks for the next frame.
type topTickMsg struct{}

// Init implements [tea.Model].
func (m *topModel) Init() tea.Cmd { return m.ask }

// ask is run beside the program. There is one at a time: the next tick is made when its frame has come.
func (m *topModel) ask() tea.Msg {
	f, moved, err := m.watch.frame(m.ctx)
	return topFrameMsg{f, moved, err}
}

// Update implements [tea.Model].
func (m *topModel) Update(msg tea.Msg) (tea.Model, tea.Cmd) {
	switch msg := msg.(type) {
	case tea.WindowSizeMsg:
		m.screen.width, m.screen.height = msg.Width, msg.Height
	case tea.KeyPressMsg:
		return m, m.key(msg.String())
	case topFrameMsg:
		if m.failed = msg.err; accessDenied(msg.err) {
			return m, tea.Quit
		}
		if msg.err == nil {
			m.frame = msg.frame
			m.screen.trouble = ""
			if len(msg.moved) > 0 {
				m.screen.trouble = strings.Join(msg.moved, ", ") + "; switched to " + msg.frame.by
			}
		}
		return m, tea.Tick(m.every, func(time.Time) tea.Msg { return topTickMsg{} })
	case topTickMsg:
		if m.screen.paused {
			return m, tea.Tick(m.every, func(time.Time) tea.Msg { return topTickMsg{} })
		}
		return m, m.ask
	}
	return m, nil
}

func (m *topModel) key(key string) tea.Cmd {
	s := &m.screen
	switch key {
	case "q", "ctrl+c", "esc":
		return tea.Quit
	case "s":
		s.order, s.skip = (s.order+1)%topOrders, 0
	case "r":
		s.backwards, s.skip = !s.backwards, 0
	case "space":
		s.paused = !s.paused
	case "down", "j", "pgdown":
		if m.frame != nil {
			s.skip = min(s.skip+step(key), max(0, len(m.frame.shards)-1))
		}
	case "up", "k", "pgup":
		s.skip = max(0, s.skip-step(key))
	case "home", "g":
		s.skip = 0
	}
	return nil
}

func step(key string) int {
	if strings.HasPrefix(key, "pg") {
		return 10
	}
	return 1
}

// View implements [tea.Model].
func (m *topModel) View() tea.View {
	v := tea.NewView(m.text())
	v.AltScreen = true
	return v
}

func (m *topModel) text() string {
	s := m.screen
	if m.failed != nil {
		s.trouble = "no node is reachable, showing stale data: " + m.failed.Error()
	}
	switch {
	case m.frame != nil:
		return m.frame.view(s)
	case m.failed != nil:
		return s.paint.red(s.cut(plain(m.failed.Error()))) + "\n\n" + s.cut("retrying; press q to quit")
	}
	return "connecting to " + m.asked + " …"
}
