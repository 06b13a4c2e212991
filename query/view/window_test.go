package view

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/messaging/broker"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	viewv1 "github.com/granary-dev/granary/proto/granary/view/v1"
)

// A script has rows as EVENT_TIME@JOURNAL_TIME, and checks as JOURNAL_TIME=STARTS of the windows that close then.
func TestWhenWindowsClose(t *testing.T) {
	for name, c := range map[string]struct {
		lateness int64
		full     bool
		script   string
	}{
		"after settling":           {script: "1@100 10@101 105= 106=0 9@107:late 10@107"},
		"settling starts anew":     {script: "1@100 10@101 2@104 108= 109=0"},
		"settling starts at pass":  {script: "1@100 10@120 124= 125=0"},
		"lateness":                 {lateness: 20, script: "1@100 29@100 110= 30@110 114= 115=0"},
		"in order":                 {script: "11@100 25@100 1@103 107= 108=0,10"},
		"idle source":              {script: "1@100 11@100 105=0 159= 160=10"},
		"late rows are not idle":   {script: "1@100 11@100 105=0 1@150:late 209= 210=10"},
		"idle waits for the clock": {lateness: 100, script: "99@100 204= 205=90"},
		"journal times":            {script: "101@101 114= 115=100"},
		"fast publisher clock":     {script: "100@101 400@102 108= 107@109 110@111 116=100 300=110 414= 415=400"},
		"full memory":              {full: true, script: "1@100 100= 10@100 100=0"},

		"an outlier closes nothing": {script: "1@900 2@900 899@900 910= 3@910 11@910 915=0"},
		"an untimed outlier":        {script: "1@900 2@900 900@900 930= 3@930"},
		"an outlier with lateness":  {lateness: 20, script: "1@900 15@900 899@900 25@900 910= 2@910"},
		"an outlier after silence":  {script: "1@900 899@900 960=0,890 2@970:late 895@970:late 11@970 21@970 975=10"},
		"an outlier comes first":    {script: "900@900 915=900 1@920 11@920 925=0"},
		"a burst of outliers":       {script: "1@900 898@900 899@900 2@901 910= 3@910"},
		"a backlog ends":            {script: "1@900 889@900 899@900 905=0,880 11@906:late"},
		"a sparse backlog":          {script: "1@9000 5000@9000 8000@9000 8900@9000 9005=0,5000"},
		"a sparse live source":      {script: "100@101 101@102 900@901 906=100"},
		"full with an outlier":      {full: true, script: "1@900 899@900 900="},
	} {
		ws := &windows{size: 10, lateness: c.lateness, settle: 5, idle: 60}
		for step := range strings.FieldsSeq(c.script) {
			var eventTime, now int64
			if n, _ := fmt.Sscanf(step, "%d@%d", &eventTime, &now); n == 2 {
				if late := ws.assign(eventTime, now) == nil; late != strings.HasSuffix(step, ":late") {
					t.Errorf("%s: %s: late is %v", name, step, late)
				}
				continue
			}
			now = eventTime
			var closed []string
			for w := ws.due(now, c.full); w != nil; w = ws.due(now, c.full) {
				closed = append(closed, fmt.Sprint(w.start))
				ws.closeOldest()
			}
			if got := fmt.Sprint(now, "=", strings.Join(closed, ",")); got != step {
				t.Errorf("%s: got %s, want %s", name, got, step)
			}
		}
	}
}

func TestOpenWindowsAreBounded(t *testing.T) {
	s := &Service{}
	holding := func(bytes int) *runner {
		return &runner{query: &query{Service: s}, journal: &broker.Merge{}, windows: &windows{}, bytes: bytes}
	}
	for range maxNodeBytes / maxOpenBytes {
		if holding(maxOpenBytes).full() {
			t.Fatal("full within both limits")
		}
	}
	if holding(stepBytes).full() {
		t.Error("the node's limit stops a small query")
	}
	if _, err := holding(2 * stepBytes).step(t.Context()); answer.Of(err).Reason != WindowTooLarge {
		t.Errorf("over the node's limit: %v", err)
	}
	if s.buffered.Store(0); !holding(maxOpenBytes + 1).full() {
		t.Error("not full over the query's limit")
	}
}

// Otherwise a result of small rows passes the check, and then exceeds the limit on the state of the view's grain.
func TestResultSizeIncludesEnvelopes(t *testing.T) {
	d := &viewv1.Definition{Output: &pb.Topic{Retention: pb.Retention_RETENTION_LATEST_PER_KEY}}
	p := newPublisher(nil, d, nil, []*sqlv1.Column{{Name: "key"}})
	size, err := p.row(&window{end: 1}, &sqlv1.Row{Values: []*sqlv1.Value{{Kind: &sqlv1.Value_Text{Text: "a"}}}})
	const envelope = "granary.topic/1/0123456789abcdef0123456789abcdef granary.broker.v1.Append"
	if least := p.out.Rows[0].SizeVT() + len(envelope); err != nil || size < least {
		t.Errorf("the row counts %d bytes, but needs over %d; error: %v", size, least, err)
	}
}
