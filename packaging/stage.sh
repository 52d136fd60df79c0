#!/usr/bin/env bash
# stage.sh DESTDIR PREFIX [SHEAF] installs everything except the programs below DESTDIR/PREFIX.
# SHEAF is a sheaf that runs on this machine and writes the man pages and completions. Without it
# the documentation is left out, as in the slim packages. Run this in the root of the repository.
set -euo pipefail
umask 022
prefix=${2?usage: stage.sh DESTDIR PREFIX [SHEAF]} sheaf=${3:-}
lib=$1$prefix/lib share=$1$prefix/share

mkdir -p "$lib/systemd/system"
for unit in packaging/systemd/*.service; do
	text=$(<"$unit")
	printf '%s\n' "${text//=\/usr\/bin\//"=$prefix/bin/"}" >"$lib/systemd/system/${unit##*/}"
done
install -Dm644 packaging/systemd/networkd.conf "$lib/systemd/networkd.conf.d/50-sheaf.conf"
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

# document PATH installs a file or directory, and whatever its Markdown files link to.
declare -A installed
document() {
	local file link
	while read -r file; do
		[ -z "${installed[$file]:-}" ] || continue
		installed[$file]=1
		install -Dm644 "$file" "$share/doc/sheaf/$file"
		[[ $file == *.md ]] || continue
		while read -r link; do
			document "$(realpath -s --relative-to=. "$(dirname "$file")/${link:2}")"
		done < <(grep -oP '\]\([\w./-]+(?=[)#])' "$file")
	done < <(find "$1" -type f)
}
document README.md
document examples
