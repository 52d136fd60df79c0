#!/usr/bin/env bash
# install.sh install|uninstall DESTDIR PREFIX does the work of `make install` and `make uninstall`.
set -euo pipefail
umask 022
cd "$(dirname "$0")/.."
action=$1 destdir=$2 prefix=${3%/}
root=$destdir$prefix
if [[ $3 != /* ]]; then
	echo "$0: PREFIX=$3: expected an absolute path" >&2
	exit 2
fi

# script NAME ARGUMENT runs one of the packages' scripts, if root installs on this host.
script() {
	if [[ -z $destdir && $EUID == 0 ]]; then
		PATH=$prefix/bin:$PATH sh packaging/scripts/"$1" "${@:2}"
	fi
}

# systemd looks for units and users only below these two prefixes.
is_system_wide() {
	[[ $prefix == /usr || $prefix == /usr/local ]]
}

case $action in
install)
	# A current build is kept, because Go is often not on the PATH that sudo sets.
	if [[ ! -x bin/sheaf || ! -x bin/sheaf-demo || -n $(find . \( -name .git -o -path ./bin \) -prune -o -type f -newer bin/sheaf -print -quit) ]]; then
		make build
	fi
	install -Dm755 -t "$root/bin" bin/sheaf bin/sheaf-demo
	packaging/stage.sh "$destdir" "$prefix" bin/sheaf
	if is_system_wide; then
		# A second argument marks an upgrade, which keeps the permissions of the directory.
		script postinstall configure "$([[ ! -d /etc/sheaf ]] || echo upgrade)"
	fi
	;;
uninstall)
	if is_system_wide; then
		script preremove remove
	elif [[ -x $root/bin/sheaf && ! -e /usr/bin/sheaf && ! -e /usr/local/bin/sheaf ]]; then
		# If sheaf were also installed system-wide, the routes would belong to that installation.
		script preremove routes
	fi
	rm -rf "$root"/bin/sheaf{,-demo} "$root"/share/doc/sheaf "$root"/share/man/man8/sheaf{,-*}.8.gz \
		"$root"/share/{bash-completion/completions/sheaf,fish/vendor_completions.d/sheaf.fish,zsh/{vendor-completions,site-functions}/_sheaf} \
		"$root"/lib/{systemd/{system/sheaf{{,-refuse,-release,-shutdown,-certificates}.service,-certificates.path},sheaf-shutdown,networkd.conf.d/50-sheaf.conf},sysusers.d/sheaf.conf}
	rm -f "$root/lib/NetworkManager/conf.d/50-sheaf.conf"
	drop_in=$destdir/etc/NetworkManager/conf.d/50-sheaf.conf
	if [[ $(readlink "$drop_in") == "$prefix/lib/NetworkManager/conf.d/50-sheaf.conf" ]]; then
		rm "$drop_in"
	fi
	if is_system_wide; then
		script postremove remove
	fi
	;;
esac
