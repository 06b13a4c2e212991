package membership

import (
	"cmp"
	"slices"
	"time"
)

// Status says how a member seems to this node.
type Status uint8

const (
	// Alive is a member that answers.
	Alive Status = iota + 1
	// Suspect is a member that has not answered this node of late and is not held dead.
	Suspect
	// Dead is a member that answers nobody.
	Dead
	// Left is a member that said that it would go, and went.
	Left
)

func (s Status) String() string {
	switch s {
	case Alive:
		return "alive"
	case Suspect:
		return "suspect"
	case Dead:
		return "dead"
	case Left:
		return "left"
	}
	return "unknown"
}

// Up says whether the member is in the gossip: alive or suspect.
func (s Status) Up() bool { return s == Alive || s == Suspect }

// A Member is a process that takes part in the gossip, or took part. All but Name, Address, Status, Since and Self is what it
// said of itself last.
type Member struct {
	Name    string // of the process in gossip, another one at each start
	Address string // of its gossip, HOST:PORT

	Store   string // id of its data folder, 32 hex digits
	Epoch   uint64 // how often the folder was started
	Node    uint64 // id in the cluster, 0 if it has none yet
	Cluster uint64 // id of the cluster that its folder belongs to, 0 if to none

	PeerAddress string // where nodes reach it, HOST:PORT
	APIAddress  string // where clients reach it, HOST:PORT
	Zone        string // what fails as one, may be empty
	Version     string // of Granary
	GOARCH      string // its processor
	Leaving     bool   // it is about to go on purpose
	Terminating bool   // it was told to stop, and serves as usual until it is Leaving
	Joins       bool   // it was started to join a cluster only, and counts while it belongs to none

	Status Status    // how it seems
	Since  time.Time // when it came to seem so, by this node's clock
	Self   bool      // it is this process
}

// view is what this node holds of all lives. It has no clock: whoever calls brings the time.
type view struct {
	self  string
	lives map[string]*life
	known []address // where members were alive
	last  time.Time // beat
}

// life is one process.
type life struct {
	Member
	listed bool      // memberlist holds it to be alive, or not to be dead yet
	heard  time.Time // last sign of life that this node had of it
	odd    bool      // it was told of as one from another cluster
}

// address is where a member was alive.
type address struct {
	hostPort string
	seen     time.Time // last time that somebody was up there; zero: before this process started
}

const (
	maxGone     = 128            // members that are gone and still shown
	maxKnown    = 64             // addresses that are remembered
	keepGone    = 24 * time.Hour // how long a member that is gone is shown, and an address remembered where nobody is
	missedBeats = 3              // beats without a sign of life that make a suspect
)

func newView(self string, now time.Time) view {
	return view{self: self, lives: map[string]*life{}, last: now}
}

// alive notes what a process says of itself; joined: it is new, or was held dead. It says whether the view is another.
func (v *view) alive(now time.Time, name, at string, meta metadata, joined bool) bool {
	l, ok := v.lives[name]
	if !ok {
		l = &life{Member: Member{Name: name, Status: Alive, Since: now, Self: name == v.self}, heard: now}
		v.lives[name] = l
	}
	before := l.Member
	l.Address = at
	l.Store, l.Epoch, l.Node, l.Cluster = meta.store, meta.epoch, meta.node, meta.cluster
	l.PeerAddress, l.APIAddress = meta.peer, meta.api
	l.Zone, l.Version, l.GOARCH = meta.zone, meta.version, meta.goarch
	l.Leaving, l.Joins, l.Terminating = meta.leaving, meta.joins, meta.terminating
	if joined {
		l.listed, l.heard = true, now
		l.become(Alive, now)
	}
	if l.listed && !l.Self {
		v.seen(now, at)
	}
	return !ok || l.Member != before
}

// gone notes that memberlist holds a process to be dead, or that it left.
func (v *view) gone(now time.Time, name string) (Status, bool) {
	l, ok := v.lives[name]
	if !ok || l.Self {
		return 0, false
	}
	l.listed = false
	status := Dead
	if l.Leaving {
		status = Left
		v.forget(l.Address)
	}
	return status, l.become(status, now)
}

// heard notes that a process answered this node.
func (v *view) heard(now time.Time, name string) bool {
	l, ok := v.lives[name]
	if !ok || !l.listed {
		return false
	}
	l.heard = now
	return l.become(Alive, now)
}

func (l *life) become(s Status, now time.Time) bool {
	if l.Status == s {
		return false
	}
	l.Status, l.Since = s, now
	return true
}

// beat lets the view age by what was not heard. It is called once an interval, and says whether the view is another.
func (v *view) beat(now time.Time, interval time.Duration) (changed bool) {
	// A process that did not run for a while, or whose machine slept, has heard nobody: that says nothing about them.
	if late := now.Sub(v.last) - interval; late > interval {
		for _, l := range v.lives {
			l.heard = l.heard.Add(late)
		}
	}
	v.last = now
	others := 0
	for _, l := range v.lives {
		if l.listed && !l.Self {
			others++
		}
	}
	rounds := max(1, (others+probesABeat-1)/probesABeat)
	limit := interval * time.Duration(missedBeats*rounds)
	shown := v.shown()
	for name, l := range v.lives {
		switch {
		case l.Self:
		case l.listed:
			if shown.superseded(l) {
				continue // it is nobody's loss
			}
			if now.Sub(l.heard) > limit && l.become(Suspect, now) {
				changed = true
			}
			if l.Status == Alive {
				v.seen(now, l.Address)
			}
		case shown.superseded(l):
			delete(v.lives, name) // it is shown no more already
		case now.Sub(l.Since) > keepGone:
			delete(v.lives, name)
			changed = true
		}
	}
	if v.crowd() {
		changed = true
	}
	v.age(now, others > 0)
	return changed
}

// crowd forgets those that are gone for longest, if they are too many.
func (v *view) crowd() bool {
	var gone []*life
	for _, l := range v.lives {
		if !l.listed && !l.Self {
			gone = append(gone, l)
		}
	}
	if len(gone) <= maxGone {
		return false
	}
	slices.SortFunc(gone, func(a, b *life) int { return cmp.Or(b.Since.Compare(a.Since), cmp.Compare(a.Name, b.Name)) })
	for _, l := range gone[maxGone:] {
		delete(v.lives, l.Name)
	}
	return true
}

// shown are the lives that show for their data folders, by folder: one that is up before one that is gone; then the newer one, by
// its epoch; of two that are gone and have one epoch, the one that went later. So a copy of a folder that was started more often
// than the folder itself hides it only while it is up.
type shown map[string]*life

func (v *view) shown() shown {
	best := make(shown, len(v.lives))
	for _, l := range v.lives {
		if o := best[l.Store]; o == nil || l.hides(o) {
			best[l.Store] = l
		}
	}
	return best
}

// superseded says whether another life of the same data folder shows instead. Two that are up and have one epoch both show.
func (s shown) superseded(l *life) bool { return s[l.Store].hides(l) }

func (l *life) hides(o *life) bool {
	switch {
	case l.listed != o.listed:
		return l.listed
	case l.Epoch != o.Epoch:
		return l.Epoch > o.Epoch
	}
	return !l.listed && (l.Since.After(o.Since) || l.Since.Equal(o.Since) && l.Name > o.Name)
}

// members is the view as the owner sees it.
func (v *view) members() []Member {
	var all []Member
	shown := v.shown()
	for _, l := range v.lives {
		if !shown.superseded(l) {
			all = append(all, l.Member)
		}
	}
	slices.SortFunc(all, func(a, b Member) int {
		return cmp.Or(cmp.Compare(a.Node-1, b.Node-1), // those without an id last
			cmp.Compare(a.Store, b.Store), cmp.Compare(a.Name, b.Name))
	})
	return all
}

// Processes is like Members, in any order, but includes those that a later start of the same data directory hides.
func (m *Membership) Processes() (all []Member) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, l := range m.view.lives {
		all = append(all, l.Member)
	}
	return all
}

// stranger says, once for each process, whether it is of another cluster than this node.
func (v *view) stranger(name string, cluster uint64) bool {
	l := v.lives[name]
	if l == nil || l.odd || cluster == 0 || l.Cluster == 0 || l.Cluster == cluster {
		return false
	}
	l.odd = true
	return true
}

// twin says whether another process is up that has the same folder and the same epoch.
func (v *view) twin(name string) bool {
	l := v.lives[name]
	for _, o := range v.lives {
		if l != nil && o != l && o.Store == l.Store && o.Epoch == l.Epoch && o.Status == Alive && l.Status == Alive {
			return true
		}
	}
	return false
}

// call is a process to be probed.
type call struct{ name, address string }

// quiet are processes that have not been heard for the time given, the longest unheard first.
func (v *view) quiet(now time.Time, unheard time.Duration, most int) []call {
	var lives []*life
	shown := v.shown()
	for _, l := range v.lives {
		if l.listed && !l.Self && now.Sub(l.heard) >= unheard && !shown.superseded(l) {
			lives = append(lives, l)
		}
	}
	slices.SortFunc(lives, func(a, b *life) int { return cmp.Or(a.heard.Compare(b.heard), cmp.Compare(a.Name, b.Name)) })
	var calls []call
	for _, l := range lives[:min(most, len(lives))] {
		calls = append(calls, call{l.Name, l.Address})
	}
	return calls
}

// up says whether somebody other than this node is alive or suspect, and at which addresses somebody is, this node included.
func (v *view) up() (others bool, at map[string]bool) {
	at = map[string]bool{}
	shown := v.shown()
	for _, l := range v.lives {
		if l.Status.Up() && !shown.superseded(l) {
			at[l.Address] = true
			others = others || !l.Self
		}
	}
	return others, at
}

// missing are the addresses of members that are dead: these are worth trying first. Suspects are not among them: memberlist
// still talks to them, and if it is load that makes them slow, more of it is no help.
func (v *view) missing() []string {
	var at []string
	shown := v.shown()
	for _, l := range v.lives {
		if l.Status == Dead && !l.Self && !shown.superseded(l) {
			at = append(at, l.Address)
		}
	}
	slices.Sort(at)
	return slices.Compact(at)
}

// remember takes over addresses from an earlier process.
func (v *view) remember(addresses []string) {
	for _, a := range addresses {
		if host, _, err := splitHostPort(a, false); err == nil && host != "" && len(v.known) < maxKnown {
			v.known = append(v.known, address{hostPort: a})
		}
	}
}

// remembered are the addresses to try when nobody else is left, the best first.
func (v *view) remembered() []string {
	slices.SortStableFunc(v.known, func(a, b address) int { return b.seen.Compare(a.seen) })
	all := make([]string, len(v.known))
	for i, k := range v.known {
		all[i] = k.hostPort
	}
	return all
}

// seen notes that somebody is up at an address. In a cluster larger than the list, those that came first stay in it.
func (v *view) seen(now time.Time, at string) {
	worst := 0
	for i, k := range v.known {
		if k.hostPort == at {
			v.known[i].seen = now
			return
		}
		if k.seen.Before(v.known[worst].seen) {
			worst = i
		}
	}
	if len(v.known) < maxKnown {
		v.known = append(v.known, address{at, now})
	} else if now.Sub(v.known[worst].seen) > time.Minute {
		v.known[worst] = address{at, now}
	}
}

func (v *view) forget(at string) {
	v.known = slices.DeleteFunc(v.known, func(a address) bool { return a.hostPort == at })
}

// age forgets addresses where nobody has been for long, unless this node is alone: then they are all it has.
func (v *view) age(now time.Time, others bool) {
	for i := range v.known {
		if v.known[i].seen.IsZero() || !others {
			v.known[i].seen = now
		}
	}
	v.known = slices.DeleteFunc(v.known, func(a address) bool { return now.Sub(a.seen) > keepGone })
}
