package overview

import (
	"fmt"
	"time"
)

// minJournalAhead hides the ordinary skew between the clocks of two nodes.
const minJournalAhead = 2 * time.Second

// SuspendedGrains returns the number of suspended grains that the nodes report.
func (v *View) SuspendedGrains() (count uint64) {
	for _, n := range v.Nodes {
		if n.Load != nil && n.Status != Down {
			count += n.Load.SuspendedGrains
		}
	}
	return count
}

// JournalAhead returns the largest lead of a shard's journal time over the clock, or 0 if it is negligible.
func (v *View) JournalAhead() (ahead time.Duration) {
	for _, n := range v.Nodes {
		if n.Load != nil && n.Load.JournalAhead >= minJournalAhead {
			ahead = max(ahead, n.Load.JournalAhead)
		}
	}
	return ahead
}

// notices describes conditions that do not degrade the cluster, each after a semicolon.
func (v *View) notices() (text string) {
	text = v.zoneNotice() + v.cordonNotice() + v.idleNotice() + v.warningNotices() + v.problemNotice()
	if ahead := v.JournalAhead(); ahead > 0 {
		text += fmt.Sprintf("; journal time is %v ahead of the clock and is slowed until the clock catches up",
			ahead.Round(time.Second))
	}
	if v.UpgradeHeld {
		text += "; upgrade held until granary upgrade finalize"
	}
	if v.PendingUpgrade != "" && !v.UpgradeHeld {
		text += "; inactive until every node is upgraded: " + v.PendingUpgrade
	} else if v.hasMixedReleases() {
		text += "; the nodes run different releases (see granary node ls)"
	}
	return text
}

func (v *View) hasMixedReleases() bool {
	releases := map[string]bool{}
	for _, n := range v.Nodes {
		if n.Version != "" {
			releases[n.Version] = true
		}
	}
	return len(releases) > 1
}
