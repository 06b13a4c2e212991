//go:build unix && examples

package e2e

import "testing"

func TestExampleKcat(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	broker, _ := startKafka(s, false) // kfake lacks the SASL handshake version that kcat looks for
	wantOutput(t, s.run(`
kafka() {
  kcat -F /dev/null -b `+broker+` -m 60 -X security.protocol=ssl -X ssl.ca.location=certs/ca.crt -Z "$@"
}
granary subscription create chat --stream t --kind inbox --type Message --filter 'key == "ada"'
granary subscription create dead --stream chat.dead
granary subscription create notices --stream inbox.notifications --kafka-topic Out
printf '%s\n' 'ada:not JSON' 'ada:{"sender":"bob","text":"Lunch?"}' gone: | kafka -P -t In -K : -H a=b -z snappy
kafka -C -t Out -o beginning -c 4 -f '%k|%s|%h\n'
echo "dead: $(granary consume dead --max 1)"`),
		"ada|not JSON|a=b,", "gone|NULL|", "granary-grain=inbox/ada", "dead: not JSON")
}
