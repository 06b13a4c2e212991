package persistence

import (
	"fmt"
	"regexp"

	"github.com/cockroachdb/pebble/v2"
)

// kindFaultReason matches the reasons with which releases before grain suspension quarantined an intact replica.
var kindFaultReason = regexp.MustCompile(`the logic is not the one that ran: |version \d+ of the kind's logic|` +
	`grain .+ cannot be loaded$|: not a \w+(\.\w+)*: |contains invalid UTF-8$`)

// LiftKindQuarantine ends the quarantine of a replica if a fault in a kind caused it, and reports whether it did. Such
// a replica kept its log and its vote, so it can rejoin its group like one that was switched off.
func (s *Store) LiftKindQuarantine(shard, replica uint64) (bool, error) {
	how, why, err := s.overBecause(shard, replica)
	lift := err == nil && how == endQuarantined && kindFaultReason.MatchString(why)
	if lift {
		err = s.db.Delete(quarantineKey(shard, replica), pebble.Sync)
	}
	if err != nil {
		return false, fmt.Errorf("shard %d: quarantine of replica %d: %w", shard, replica, err)
	}
	return lift, nil
}
