//go:build compat

package compat

import (
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/granary-dev/granary/cmd/granary/fleet"
	"github.com/granary-dev/granary/internal/testkit"
)

// erased is a grain that only the old release writes, and that is deleted after the upgrade.
const erased = "blob/erased"

func TestSealedDirectory(t *testing.T) {
	eachDirectory(t, func(t *testing.T, old *release) {
		if !old.seals() {
			t.Skip("the release does not seal history")
		}
		if old.edition < 2 { // for later releases, TestEdition2Directory erases from a local archive and restores one
			t.Run("local", func(t *testing.T) { testSealedDirectory(t, old, "", syscall.SIGTERM) })
		}
		t.Run("shared", func(t *testing.T) { testSealedDirectory(t, old, "file://"+t.TempDir(), syscall.SIGKILL) })
	})
}

func testSealedDirectory(t *testing.T, old *release, archive string, signal syscall.Signal) {
	certs, backups := filepath.Join(t.TempDir(), "certs"), "file://"+t.TempDir()
	run(t, "", old.binary, "cert", "init", certs)
	c := startCluster(t, old, standalone,
		fmt.Sprintf("archive: {url: %q}", archive), fmt.Sprintf("certs_dir: %q", certs), "tls_mode: allow")
	c.archive = archive
	n := c.nodes[0]
	a := newApplication(c, old, n)
	readKeys := a.createKeys(n, certs)
	read := func() object {
		all := a.read(n)
		maps.Copy(all, readKeys(n))
		maps.Copy(all, c.dumpKinds(n, "probe", "counter"))
		all["model"] = a.cli(n, "fraud", "model", "-o=json")
		return all
	}

	// The first round is sealed, in segments that the halves of a split share. The second stays in the log.
	c.publish(n, event(erased, "Append", 1, object{"value": 10}))
	c.populate(n, 1)
	a.applyPolicy(n)
	a.write(n)
	c.compact(n)
	c.split(n)
	a.write(n)
	a.awaitModel(n)
	leased := c.retry(n, "granary.messaging.v1.SubscriptionService/Pull",
		object{"subscription": "billing", "maxMessages": 2, "wait": "3s"})
	must(t, expect(leased["messages"] != nil, "no message was leased"))
	backedUp, wantRestored := *a, c.settled(read)
	a.cli(n, "backup", "create", backups)
	decisions := a.authorize(n)
	want := c.settled(read)
	c.expectFormats(n, old)
	c.stop(n, signal)
	c.verify(n)

	c.start(n, current)
	c.awaitHealthy()
	must(t, compare(read(), want))
	must(t, compare(a.authorize(n), decisions)) // duplicates get the journaled reply
	c.populate(n, 1)
	c.compact(n)
	c.expectFormats(n, old, current)
	c.erase(erased)
	c.replace(n, current) // empties the caches
	must(t, compare(read(), want))
	t.Logf("compared %d responses", len(want))
	a.expectSameExplanation(n, "1-0")                             // a charge in sealed history
	a.expectSameExplanation(n, fmt.Sprint("2-", chargesPerRound)) // an authorization
	c.expectOldModelAndPolicy(n, decisions["decision 0"].(object))
	a.write(n)
	a.drain(n)
	c.stop(n, syscall.SIGTERM)
	if !old.atLeast("0.5.0") { // later releases have the same store format
		c.expectRefused(n, old)
	}
	c.verify(n)

	n, *a = c.restore(backups), backedUp
	must(t, compare(read(), wantRestored))
	must(t, compare(withoutSigns(a.authorize(n)), withoutSigns(decisions))) // decided anew, by the old model
	a.write(n)
	a.drain(n)
	c.compact(n)
	run(t, "", current.binary, "backup", "create", backups, "--target", n.API)
	run(t, "", current.binary, "backup", "verify", backups)
	c.stopAndVerify()
}

// createKeys creates a key with one role and a revoked key. It returns a function that checks what they permit.
func (a *application) createKeys(n *fleet.Node, certs string) func(*fleet.Node) object {
	create := func(name string) string {
		return a.cli(n, "auth", "key", "create", name, "--role=read:account", "--certs-dir", certs)
	}
	reader, revoked := create("reader"), create("revoked")
	a.cli(n, "auth", "key", "revoke", revoked, "--certs-dir", certs)
	ca := filepath.Join(certs, "ca.crt")
	return func(n *fleet.Node) object {
		for _, try := range []struct{ token, grain, refusal string }{
			{reader, "account/0", ""}, {reader, "merchant/0", "read:merchant"}, {revoked, "account/0", "revoked"},
		} {
			testkit.SucceedsSoon(a.t, func() error { // a revocation takes a moment
				_, err := output("", a.old.binary, "grain", "get", try.grain,
					"--target", n.API, "--ca-file", ca, "--token", try.token)
				return expect((err == nil) == (try.refusal == "") && strings.Contains(fmt.Sprint(err), try.refusal),
					"got %v, want refusal %q", err, try.refusal)
			})
		}
		return object{"keys": a.cli(n, "auth", "key", "ls", "-o=json", "--certs-dir", certs)}
	}
}

// sealedUpgrade adds an application and sealing to a rolling upgrade.
type sealedUpgrade struct {
	*application
	want object
}

func newSealedUpgrade(c *cluster, old *release) *sealedUpgrade {
	c.publish(c.nodes[0], event(erased, "Append", 1, object{"value": 10}))
	u := &sealedUpgrade{application: newApplication(c, old, c.nodes[0])}
	u.writeAndRead(c.nodes[0])
	c.compact(c.nodes[0])
	return u
}

func (u *sealedUpgrade) writeAndRead(n *fleet.Node) {
	u.write(n)
	u.want = u.settled(func() object { return u.read(n) })
}

// replace restarts a node with another release. The other nodes take over its shards and must load what it wrote.
// Once it leads again, it writes more. Old leaders must keep sealing, with upgraded followers too.
func (u *sealedUpgrade) replace(n *fleet.Node, r *release) {
	u.t.Helper()
	other := u.nodes[2] // the last to be upgraded
	if n == other {
		other = u.nodes[0]
	}
	u.stop(n, syscall.SIGTERM)
	must(u.t, compare(u.read(other), u.want))
	u.expectFormats(n, u.old)
	if r == u.old {
		run(u.t, "", r.binary, "verify", "--data-dir", n.Data)
	}
	u.start(n, r)
	u.awaitHealthy()
	testkit.SucceedsSoon(u.t, func() error {
		return expect(u.retry(n, "ClusterService/Status", object{})["shardsLed"] != nil, "%s leads no shard", n.Name)
	})
	before := u.sealedEntries(other)
	u.writeAndRead(n)
	if u.running[other] == u.old {
		testkit.SucceedsSoon(u.t, func() error { return expect(u.sealedEntries(other) > before, "sealing has stopped") })
	}
}

// finish runs once the new cluster version is active and the log is sealed.
func (u *sealedUpgrade) finish() {
	for _, n := range u.nodes {
		u.expectFormats(n, u.old, current)
	}
	u.erase(erased)
	must(u.t, compare(u.read(u.nodes[1]), u.want))
	u.drain(u.nodes[1])
}

// withoutSigns removes what the starter rules add to decisions, because those rules depend on the kind version.
func withoutSigns(decisions object) object {
	for _, decision := range decisions {
		delete(decision.(object), "accountScore")
		delete(decision.(object), "reasons")
	}
	return decisions
}
