#!/usr/bin/env bash
# openwrt.sh FOLDER ROOT CPU packages the slim program below ROOT for OpenWrt. It writes an .ipk and an .apk
# into FOLDER for each of the CPU's architectures, or for each name in IPK_ARCH. build.sh runs it, and sets
# VERSION and SOURCE_DATE_EPOCH.
set -euo pipefail
out=$(realpath "${1:?usage: openwrt.sh FOLDER ROOT CPU}") root=$(realpath "$2")

# opkg and apk install a package only if it names the router's architecture exactly. The armv7 program needs a
# floating-point unit, which arm_cortex-a7 and arm_cortex-a9 do not promise.
declare -A architectures=(
	[amd64]='x86_64'
	[arm64]='aarch64_cortex-a53 aarch64_cortex-a72 aarch64_generic'
	[armv7]='arm_cortex-a7_neon-vfpv4 arm_cortex-a9_neon arm_cortex-a9_vfpv3-d16 arm_cortex-a15_neon-vfpv4'
	[mips]='mips_24kc'
	[mipsle]='mipsel_24kc mipsel_74kc'
)

# jffs2_size FILE... estimates how many kilobytes the files take on OpenWrt's JFFS2. That file system compresses
# each 4 kB page on its own, with these LZMA settings, and adds a header of 68 bytes. The framing of an xz block
# stands in for the page's padding and its entry in the erase block's summary.
jffs2_size() {
	local pages compressed
	pages=$((($(cat "$@" | wc -c) + 4095) / 4096))
	compressed=$(cat "$@" | xz --threads=1 --check=none --block-size=4096 --lzma2=dict=4096,lc=0,lp=0,pb=0,nice=273 | wc -c)
	echo $(((compressed + 68 * pages + 1023) / 1024))
}

# write_lists IPK writes the lists that opkg keeps for an installed package, and that an .apk must bring along.
# OpenWrt finds the services in the first. sysupgrade keeps a file of the second if its checksum has changed.
write_lists() {
	local file
	rm -rf ipk
	mkdir ipk
	tar -xzOf "$1" ./control.tar.gz | tar -C ipk -xz ./conffiles
	tar -xzOf "$1" ./data.tar.gz | tar -C ipk -xz
	find ipk -mindepth 2 -type f -printf '/%P\n' | LC_ALL=C sort >sheaf.list
	for file in $(<ipk/conffiles); do
		echo "$file $(sha256sum <"ipk$file" | cut -d ' ' -f 1)"
	done >sheaf.conffiles_static
}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp -r "$(dirname "$0")/openwrt/." "$work"
cd "$work"

needed=$(jffs2_size "$root/usr/bin/sheaf" "$root"/usr/share/doc/sheaf/* sheaf/files/*)
sed -i "s/@needed@/$needed/" control/preinst
# nfpm copies the scripts' modification times into an .apk.
touch -d "@$SOURCE_DATE_EPOCH" control/*

for arch in ${IPK_ARCH:-${architectures[$3]}}; do
	export ARCH=$arch ROOT=$root
	package=$out/sheaf_${VERSION}_$arch
	"$out/.tools/nfpm" package -f nfpm.yaml -p ipk -t "$package.ipk"
	write_lists "$package.ipk"
	"$out/.tools/nfpm" package -f nfpm.yaml -p apk -t "$package.apk"
done
