#!/usr/bin/env bash
# stage.sh DESTDIR PREFIX [SHEAF] installs everything except the programs below DESTDIR/PREFIX.
# SHEAF is a sheaf that runs on this machine and writes the man pages and completions. Without it
# the documentation is left out, as in the slim packages. Run this in the root of the repository.
set -euo pipefail
umask 022
prefix=${2?usage: stage.sh DESTDIR PREFIX [SHEAF]} sheaf=${3:-}
lib=$1$prefix/lib share=$1$prefix/share

mkdir -p "$lib/systemd/system"
for unit in packaging/systemd/*.{service,path}; do
	text=$(<"$unit")
	text=${text// \/usr\/lib\//" $prefix/lib/"}
	printf '%s\n' "${text//=\/usr\/bin\//"=$prefix/bin/"}" >"$lib/systemd/system/${unit##*/}"
done
install -m755 packaging/systemd/sheaf-shutdown "$lib/systemd/sheaf-shutdown"
install -Dm644 packaging/systemd/networkd.conf "$lib/systemd/networkd.conf.d/50-sheaf.conf"
install -Dm644 packaging/networkmanager.conf "$lib/NetworkManager/conf.d/50-sheaf.conf"
# Unlike systemd, NetworkManager does not look below /usr/local. A file that is already there stays.
drop_in=$1/etc/NetworkManager/conf.d/50-sheaf.conf
if [[ $prefix == /usr/local && -w ${drop_in%/*} && ! -e $drop_in && ! -L $drop_in ]]; then
	ln -s "$prefix/lib/NetworkManager/conf.d/50-sheaf.conf" "$drop_in"
fi
install -Dm644 packaging/systemd/sysusers.conf "$lib/sysusers.d/sheaf.conf"
install -Dm644 -t "$share/doc/sheaf" LICENSE THIRD_PARTY_NOTICES
[ -n "$sheaf" ] || exit 0

mkdir -p "$share"/{man/man8,bash-completion/completions,zsh/{vendor-completions,site-functions},fish/vendor_completions.d}
"$sheaf" man "$share/man/man8"
gzip -9nf "$share"/man/man8/sheaf{,-*}.8
"$sheaf" completion bash >"$share/bash-completion/completions/sheaf"
"$sheaf" completion fish >"$share/fish/vendor_completions.d/sheaf.fish"
# Debian's zsh looks in the first directory, and that of other systems in the second.
"$sheaf" completion zsh | tee "$share/zsh/vendor-completions/_sheaf" >"$share/zsh/site-functions/_sheaf"

# shipped PATH lists the files at or below PATH that are neither Go source nor tests.
shipped() {
	find "$1" -type f ! -name '*.go' ! -name '*_test.*' ! -path '*testdata/*' ! -path '*test/*'
}

# document PATH installs a file or directory, and whatever its Markdown files link to. A link to
# something that is not shipped becomes text that names its path in the source.
declare -A installed
document() {
	local file link target
	while read -r file; do
		[ -z "${installed[$file]:-}" ] || continue
		installed[$file]=1
		install -Dm644 "$file" "$share/doc/sheaf/$file"
		[[ $file == *.md ]] || continue
		while read -r link; do
			target=$(realpath -s --relative-to=. "$(dirname "$file")/$link")
			if [ -n "$(shipped "$target")" ]; then
				document "$target"
			else
				sed -zEi "s|\[([^][]*)\]\(${link//./\\.}(#[^)]*)?\)|\1 (\`$target\` in the source)|g" "$share/doc/sheaf/$file"
			fi
		done < <(grep -oP '\]\(\K[\w./-]+(?=[)#])' "$file" | sort -u)
	done < <(shipped "$1")
}
document README.md
document docs # A message may name a page to which no other page links.
document examples
install -m644 -t "$share/doc/sheaf/examples" testdata/recorded/mqtt-telemetry-200-qos1.pcap.gz # The README replays it.
