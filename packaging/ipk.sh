#!/usr/bin/env bash
# ipk.sh FOLDER ROOT CPU packages the slim program below ROOT for OpenWrt. It writes one .ipk into FOLDER
# for each of the CPU's architectures, or for each name in IPK_ARCH. build.sh runs it, and sets VERSION.
set -euo pipefail
out=$(realpath "${1:?usage: ipk.sh FOLDER ROOT CPU}") root=$(realpath "$2")
cd "$(dirname "$0")/openwrt"

# opkg installs a package only if it names the router's architecture exactly. The armv7 program needs a
# floating-point unit, which arm_cortex-a7 and arm_cortex-a9 do not promise.
declare -A architectures=(
	[amd64]='x86_64'
	[arm64]='aarch64_cortex-a53 aarch64_cortex-a72 aarch64_generic'
	[armv7]='arm_cortex-a7_neon-vfpv4 arm_cortex-a9_neon arm_cortex-a9_vfpv3-d16 arm_cortex-a15_neon-vfpv4'
	[mips]='mips_24kc'
	[mipsle]='mipsel_24kc mipsel_74kc'
)
for arch in ${IPK_ARCH:-${architectures[$3]}}; do
	ARCH=$arch ROOT=$root "$out/.tools/nfpm" package -f nfpm.yaml -p ipk -t "$out/sheaf_${VERSION}_$arch.ipk"
done
