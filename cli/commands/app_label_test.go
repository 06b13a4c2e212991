package commands

import (
	"fmt"
	"strings"
	"testing"
)

const transferApp = `app: a
events: {transfer: {fields: {id: string, src: string, dst: string}, id: id, owner: payer}}
entities: {account: {roles: {payee: dst, payer: src}, features: {n: {count: transfer, as: payer}}}}
labels: {fraud: {of: transfer}}
decide: {transfer: {rules: [{name: many, when: payer.n > 9, then: decline}]}}
`

func TestRefusalOfASharedIDNamesOwnersOnlyToReaders(t *testing.T) {
	t.Parallel()
	s, flags, as := startWithRoles(t)
	s.expect("app apply -"+flags, transferApp, "applied version 1")
	publisher := as("publish:app/a")
	send := func(payer string) {
		s.expect("import app a transfer - --source "+payer+flags, fmt.Sprintf("id,src,dst\n1,%s,shop", payer), "exit 0")
	}
	refused := func(flags, want, unwanted string) {
		t.Helper()
		got := s.granary("app label a fraud 1 --target"+flags, "")
		if !strings.Contains(got, want) || strings.Contains(got, unwanted) || !strings.Contains(got, "app block") {
			t.Errorf("want %q and no %q in:\n%s", want, unwanted, got)
		}
	}
	send("ada")
	send("bob")
	refused(flags, `(of "account/ada", "account/bob")`, "others")
	refused(publisher, "sent by mistake", "account/")
	send("cy")
	refused(flags, `(of "account/ada", "account/cy" and perhaps others)`, "retract")
}

func TestAllowNamesTheRoleAndLabelTheUnknownLabel(t *testing.T) {
	run := startLimitApp(t)
	run("app apply -", transferApp, "applied version 1")
	run("app allow a account ada", "", "in transfer events, the account is allowed only as payer")
	run("app label a fruad 1", "", `unknown label "fruad"; did you mean "fraud"?`)
}
