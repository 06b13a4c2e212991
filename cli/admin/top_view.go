package admin

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/internal/problem"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// topOrder is by what the shards are sorted.
type topOrder int

const (
	topByTurns topOrder = iota
	topByBytes
	topByQueue
	topByCommit
	topByID
	topOrders
)

var topOrderNames = [topOrders]string{"turns", "bytes", "queue", "commit", "shard"}

// sorted are the shards in an order: the busiest first, by id the lowest first.
func (o topOrder) sorted(shards []*granaryv1.Shard, backwards bool) []*granaryv1.Shard {
	value := func(s *granaryv1.Shard) float64 {
		switch l := s.GetLoad(); o {
		case topByTurns:
			return l.GetTurnsPerSecond()
		case topByBytes:
			return l.GetBytesPerSecond()
		case topByQueue:
			return float64(l.GetQueuedEvents())
		case topByCommit:
			return l.GetCommitP99Seconds()
		case topByID, topOrders:
		}
		return -float64(s.GetId())
	}
	shards = slices.Clone(shards)
	slices.SortFunc(shards, func(a, b *granaryv1.Shard) int {
		return cmp.Or(cmp.Compare(value(b), value(a)), cmp.Compare(a.GetId(), b.GetId()))
	})
	if backwards {
		slices.Reverse(shards)
	}
	return shards
}

// topScreen is how a frame is shown.
type topScreen struct {
	width, height int // 0: no matter
	order         topOrder
	backwards     bool
	skip          int // shards that are scrolled over
	paused        bool
	trouble       string
	live          bool // somebody is at the keyboard
	paint         cli.Paint
}

// refusedKeys names a few keys under attack. The hot grains may lack them, because refused calls run no turns.
func refusedKeys(status *granaryv1.StatusResponse) (messages []string) {
	const maxLines = 3
	for _, w := range status.GetWarnings() {
		if w.Condition == problem.KeyOverloaded && len(messages) < maxLines && !slices.Contains(messages, w.Message) {
			messages = append(messages, w.Message)
		}
	}
	return messages
}

// view is a frame as text, in lines that fit the screen.
func (f *topFrame) view(s topScreen) string {
	var head, foot []string
	paint := healthColor(s.paint, f.status)
	head = append(head, paint(s.cut(cli.Plain(f.status.GetSentence()))))
	head = append(head, s.cut(f.summary()))
	for _, message := range refusedKeys(f.status) {
		head = append(head, s.paint.Red(s.cut(cli.Plain(message))))
	}
	if s.trouble != "" {
		head = append(head, s.paint.Red(s.cut(cli.Plain(s.trouble))))
	}
	head = append(head, "")
	head = append(head, f.nodeLines(s)...)
	if moves := f.moveLines(s); len(moves) > 0 {
		head = append(append(head, ""), moves...)
	}
	shards, hot := f.shardLines(s), f.hotLines(s)
	if s.live {
		order := topOrderNames[s.order]
		if s.backwards {
			order += ", reversed"
		}
		keys := fmt.Sprintf("q quit  s sort (%s)  r reverse  up/down scroll  space pause", order)
		if s.paused {
			keys = "PAUSED  " + keys
		}
		foot = []string{"", s.cut(keys)}
	}
	if s.height > 0 { // the shards get what the rest leaves, the hot grains half of it
		room := s.height - len(head) - len(foot) - 2 // the empty lines
		some := max(2, min(len(hot), room/2))
		hot = hot[:min(len(hot), some)]
		left := max(2, room-len(hot))
		skip := min(s.skip, max(0, len(shards)-left))
		shards = append(shards[:1:1], shards[1+skip:]...)
		shards = shards[:min(len(shards), left)]
	}
	lines := append(append(append(append(head, ""), shards...), ""), hot...)
	if s.height > 0 && len(lines)+len(foot) > s.height {
		lines = lines[:max(0, s.height-len(foot))]
	}
	return strings.Join(append(lines, foot...), "\n")
}

// summary is what the whole cluster does.
func (f *topFrame) summary() string {
	var w granaryv1.ShardLoad
	for _, s := range f.shards {
		l := s.GetLoad()
		w.EventsPerSecond += l.GetEventsPerSecond()
		w.TurnsPerSecond += l.GetTurnsPerSecond()
		w.BytesPerSecond += l.GetBytesPerSecond()
		w.QueuedEvents += l.GetQueuedEvents()
		w.CommitP99Seconds = max(w.CommitP99Seconds, l.GetCommitP99Seconds())
	}
	return cli.Plain(fmt.Sprintf("%s  events/s %s  turns/s %s  %s/s  queued %s  max shard commit p99 %s  via %s",
		f.at.Format("15:04:05"), rate(w.GetEventsPerSecond()),
		rate(w.GetTurnsPerSecond()), cli.BytesText(uint64(w.GetBytesPerSecond())), cli.Count(w.GetQueuedEvents()),
		seconds(w.GetCommitP99Seconds()), f.by))
}

func (s topScreen) cut(line string) string {
	if s.width > 0 {
		return cli.Clip(line, s.width)
	}
	return line
}

// table makes lines of a table.
func (s topScreen) table(rows [][]string, titles ...string) []string {
	var out bytes.Buffer
	t := (&cli.App{Out: &out, Screen: cli.Screen{Width: s.width}}).NewTable(titles...)
	for _, row := range rows {
		_ = t.Row(row...) // a buffer takes everything
	}
	_ = t.Flush()
	lines := strings.Split(strings.TrimRight(out.String(), "\n"), "\n")
	for i := range lines {
		lines[i] = s.cut(lines[i])
	}
	lines[0] = s.paint.Bold(lines[0])
	return lines
}

func (f *topFrame) nodeLines(s topScreen) []string {
	var rows [][]string
	for _, n := range f.nodes {
		status, l := cli.EnumName(n.GetStatus().String(), "NODE_STATUS_"), n.GetLoad()
		if l.GetRefusesEvents() {
			status += ", refusing events"
		}
		row := []string{fmt.Sprint(n.GetId()), cli.Dash(n.GetName()), status, cli.Count(n.GetShardsLed())}
		if l == nil {
			row = append(row, "-", "-", "-", "-", "-", "-", "-")
		} else {
			w := l.GetWork()
			row = append(row, percent(l.GetLoad()), rate(w.GetEventsPerSecond()), rate(w.GetTurnsPerSecond()),
				cli.Count(w.GetQueuedEvents()), seconds(w.GetCommitP99Seconds()),
				cli.BytesText(l.GetMemoryBytes()), cli.BytesText(l.GetDiskFreeBytes()))
		}
		rows = append(rows, row)
	}
	return s.table(rows, ">NODE", "NAME", "STATUS", ">LED", ">LOAD", ">EVENTS/S", ">TURNS/S", ">?QUEUED", ">COMMIT P99",
		">?MEMORY", ">?DISK FREE")
}

// moveLines are the replicas that are on their way, and how far.
func (f *topFrame) moveLines(s topScreen) []string {
	var lines []string
	for _, sh := range f.shards {
		for _, m := range sh.GetMoves() {
			text := fmt.Sprintf("shard %d to node %d: %s", sh.GetId(), m.GetNode(), m.GetWhat())
			if total := m.GetBytesTotal(); total > 0 {
				done := min(1, float64(m.GetBytesDone())/float64(total))
				const width = 20
				full := int(done * width)
				text += fmt.Sprintf("  [%s%s] %s  %s of %s", strings.Repeat("#", full), strings.Repeat(".", width-full),
					percent(done), cli.BytesText(m.GetBytesDone()), cli.BytesText(total))
			}
			lines = append(lines, s.cut(cli.Plain(text)))
		}
	}
	const most = 6
	if n := len(lines); n > most {
		lines = append(lines[:most-1], s.cut(fmt.Sprintf("and %d more", n-most+1)))
	}
	if len(lines) > 0 {
		lines = append([]string{s.paint.Bold(s.cut("MOVES"))}, lines...)
	}
	return lines
}

func (f *topFrame) shardLines(s topScreen) []string {
	var rows [][]string
	for _, sh := range s.order.sorted(f.shards, s.backwards) {
		leader, l := leaderText(sh), sh.GetLoad()
		if l == nil {
			rows = append(rows, []string{fmt.Sprint(sh.GetId()), leader, "-", "-", "-", "-", "-", replicasText(sh),
				shardNote(sh)})
			continue
		}
		rows = append(rows, []string{fmt.Sprint(sh.GetId()), leader, rate(l.GetEventsPerSecond()),
			rate(l.GetTurnsPerSecond()), cli.BytesText(uint64(l.GetBytesPerSecond())) + "/s", cli.Count(l.GetQueuedEvents()),
			seconds(l.GetCommitP99Seconds()), replicasText(sh), shardNote(sh)})
	}
	return s.table(rows, ">SHARD", ">LEADER", ">EVENTS/S", ">TURNS/S", ">?BYTES", ">?QUEUED", ">COMMIT P99", "?REPLICAS",
		"?NOTE")
}

func (f *topFrame) hotLines(s topScreen) []string {
	var rows [][]string
	for _, g := range f.hot {
		rows = append(rows, []string{cli.Clip(cli.Plain(g.GetGrain()), 48), fmt.Sprint(g.GetShard()), fmt.Sprint(g.GetNode()),
			rate(g.GetTurnsPerSecond()), percent(g.GetShareOfShard())})
	}
	lines := []string{s.cut("no hot grains")}
	if len(rows) > 0 {
		lines = s.table(rows, "HOTTEST GRAINS", ">SHARD", ">NODE", ">TURNS/S", ">SHARD SHARE")
	}
	for _, n := range f.silent {
		lines = slices.Insert(lines, 1, s.cut(fmt.Sprintf("node %d did not report its hot grains", n)))
	}
	return lines
}

// rate is a number a second for people.
func rate(f float64) string {
	if f >= 10 || f == 0 {
		return cli.Count(uint64(f + 0.5))
	}
	return cli.Digits(f)
}

// percent of a fraction.
func percent(f float64) string { return fmt.Sprintf("%.0f %%", 100*f) }

// seconds is a short time for people, "-" for none.
func seconds(s float64) string {
	if s == 0 {
		return "-"
	}
	return cli.Millis(s * 1000)
}
