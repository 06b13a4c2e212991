package sql_test

import "testing"

func TestAMissingColumnNamesTheTableThatHasIt(t *testing.T) {
	f := start(t, decided)
	f.expect("SELECT fraud FROM pay_payment_decisions", "INVALID_SQL sql: no such column: fraud; did you mean _fraud?")
	f.expect("SELECT rule FROM pay_payment_features",
		"INVALID_SQL sql: no such column: rule; the table pay_payment_decisions has it")
}
