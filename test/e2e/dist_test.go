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
