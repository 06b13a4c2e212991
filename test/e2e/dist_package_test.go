//go:build linux && dist

package e2e

import "testing"

// packageFunctions let dpkg manage the directory "system", and leave this machine's users and services alone.
const packageFunctions = `
deb=$PWD/granary_${version}_linux_$arch.deb
mkdir -p stubs system/var/lib/dpkg system/run/systemd/system
for command in useradd chgrp systemctl; do
	printf '#!/bin/sh\necho %s "$@" >>%q\n' $command "$PWD/calls" >stubs/$command
done
printf '#!/bin/sh\nexit 2\n' >stubs/getent
chmod +x stubs/*
etc=system/etc/granary data=system/var/lib/granary
manage() {
	PATH=$PWD/stubs:$PATH dpkg --root="$PWD/system" --log="$PWD/dpkg.log" \
		--force-script-chrootless,not-root,depends,bad-path "$@"
}
# install_previous installs a package whose configuration is a conffile without credentials, as in 0.8.0.
install_previous() {
	mkdir -p previous/DEBIAN previous/etc/granary
	chmod 755 previous/DEBIAN
	printf 'Package: granary\nVersion: 0.8.0\nArchitecture: all\nMaintainer: none\nDescription: old\n' \
		>previous/DEBIAN/control
	echo /etc/granary/granary.yaml >previous/DEBIAN/conffiles
	echo 'data_dir: /var/lib/granary' >previous/etc/granary/granary.yaml
	dpkg-deb --build previous previous.deb
	manage --install previous.deb
}
add_data() { mkdir -p $data && echo events >$data/journal; }
state() { find $etc $data -printf '%p %m\n' -type f -exec sha256sum {} \; | sort; }
# unchanged_by checks that a command leaves the configuration, the credentials and the data as they are.
unchanged_by() { state >before; "$@"; state | diff before -; }
reinstall() { manage --remove granary; manage --install $deb; }
fails() { ! "$@"; }
`

func TestDistPackageRunsTheStory(t *testing.T) {
	runWithDist(t, packageFunctions+`
manage --install $deb
"$root"/scripts/demo-failover.sh "$PWD"/system/usr/bin/granary`)
}

// TestDistPackage installs the package and runs the unit's command, with its paths moved to the current directory.
func TestDistPackage(t *testing.T) {
	runWithDist(t, packageFunctions+`
test "$(dpkg-deb --field $deb Version)" = "$(tr - '~' <<<"$version")"
(umask 0 && manage --install $deb) | grep 'granary status --certs-dir /etc/granary/certs'
check_version system/usr/bin/granary
grep '^useradd .* granary$' calls
grep '^chgrp -R granary .*/etc/granary/certs' calls
fails grep -E '^systemctl .*(start|enable)' calls
(umask 077 && granary cert renew $etc/certs)
test -z "$(find $etc/certs -perm /o=rwx,g=w)"
test "$(find $etc/certs ! -perm -g=r)" = $etc/certs/ca.key

cd system
sed -i 's|: /|: ./|' etc/granary/granary.yaml
$(sed -n 's|\([= ]\)/|\1./|g; s|^ExecStart=||p' usr/lib/systemd/system/granary.service) \
	--listen 127.0.0.1:7080 --listen-peer 127.0.0.1:7081 --listen-gossip 127.0.0.1:7082 &
until granary status --certs-dir etc/granary/certs; do kill -0 $!; sleep 1; done
fails granary app ls
fails granary app ls --ca-file etc/granary/certs/ca.crt
granary cert client ../analyst --ca-dir etc/granary/certs --name analyst --role read
granary app ls --certs-dir ../analyst
kill $!
wait $!
granary verify --data-dir var/lib/granary
cd ..

unchanged_by manage --install $deb
unchanged_by reinstall
manage --purge granary
test ! -e $etc
granary verify --data-dir $data

manage --install $deb
grep '^certs_dir:' $etc/granary.yaml
test -e $etc/certs/node.key`)
}

func TestDistPackageKeepsAccess(t *testing.T) {
	for name, script := range map[string]string{
		"upgrade": `
install_previous
add_data
unchanged_by manage --install $deb
unchanged_by reinstall
manage --purge granary
test ! -e $etc`,
		"removed previous release": `
install_previous
add_data
unchanged_by reinstall`,
		"existing configuration": `
mkdir -p $etc $data
echo 'data_dir: /srv/granary' >$etc/granary.yaml
unchanged_by manage --install $deb`,
		"existing data": `
add_data
manage --install $deb | grep 'every local user'
test "$(ls -A $etc)" = granary.yaml
grep -x 'data_dir: /var/lib/granary' $etc/granary.yaml
fails grep '^certs_dir' $etc/granary.yaml`,
		"empty volume": `
mkdir -p $data/lost+found
manage --install $deb
grep '^certs_dir:' $etc/granary.yaml`,
		"own credentials": `
install_previous
add_data
manage --install $deb
granary cert init $etc/certs
echo 'certs_dir: /etc/granary/certs' >>$etc/granary.yaml
sha256sum $etc/certs/* >sums
manage --purge granary
manage --install $deb
sha256sum --check sums
grep '^certs_dir:' $etc/granary.yaml`,
	} {
		t.Run(name, func(t *testing.T) { runWithDist(t, packageFunctions+script) })
	}
}
