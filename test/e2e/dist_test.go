//go:build linux && dist

package e2e

import (
	"fmt"
	"path/filepath"
	"runtime"
	"testing"
)

// runWithDist runs a script with the files of `make test-dist`.
func runWithDist(t *testing.T, script string) {
	root, err := filepath.Abs("../..")
	must(t, err)
	newShell(t).run(fmt.Sprintf("root=%q arch=%s", root, runtime.GOARCH) + `
cp "$root"/build/dist/* .
sha256sum --check SHA256SUMS
version=$(<"$root"/internal/version/VERSION)
check_version() {
	"$1" version | grep -x "granary  *v$version"
	"$1" version | grep "^commit  *$(git -C "$root" rev-parse HEAD)"
}` + script)
}

func TestDistArchive(t *testing.T) {
	runWithDist(t, `
tar -xzf granary_${version}_linux_$arch.tar.gz --strip-components=1
check_version ./granary
grep '^==== go.etcd.io/raft' NOTICES
./granary demo --for 2s --rate 100`)
}

func TestDistListsClients(t *testing.T) {
	runWithDist(t, `
grep "granary_client-${version%-*}.*[.]whl$" SHA256SUMS
grep "granary-client-$version[.]tgz$" SHA256SUMS`)
}

// TestDistPackage extracts the package and runs the unit's command, with its paths moved to the current directory.
func TestDistPackage(t *testing.T) {
	runWithDist(t, `
dpkg-deb --raw-extract granary_${version}_linux_$arch.deb package
cd package
check_version usr/bin/granary
grep -Fx "Version: $(tr - '~' <<<"$version")" DEBIAN/control
grep -x /etc/granary/granary.yaml DEBIAN/conffiles
sh -n DEBIAN/postinst
sh -n DEBIAN/prerm
sed -i 's|: /|: ./|' etc/granary/granary.yaml
$(sed -n 's|\([= ]\)/|\1./|g; s|^ExecStart=||p' usr/lib/systemd/system/granary.service) \
	--listen 127.0.0.1:7080 --listen-peer 127.0.0.1:7081 --listen-gossip 127.0.0.1:7082 &
until granary status; do kill -0 $!; sleep 1; done
kill $!
wait $!
granary verify --data-dir var/lib/granary`)
}
