#!/usr/bin/env bash
# build.sh FOLDER TARGET... makes a .deb, an .rpm and a .tar.xz in FOLDER for each target, and
# leaves what they hold in FOLDER/TARGET. Targets are amd64, arm64, armv7, mips and mipsle, each
# also with -slim behind it. A slim target also gets .ipk and .apk files for OpenWrt.
# It needs Go, GNU tar, gzip and xz, and no root.
set -euo pipefail
umask 022
mkdir -p "${1:?usage: build.sh FOLDER TARGET...}"
out=$(realpath "$1")
shift
cd "$(dirname "$0")/.."
source=$PWD go=${GO:-go}
export CGO_ENABLED=0 NAME OTHER ARCH VERSION SOURCE_DATE_EPOCH
: "${SOURCE_DATE_EPOCH:=$(git log -1 --format=%ct 2>/dev/null || date +%s)}"

# The packager, and a sheaf that runs here and writes man pages and completions.
tools=$out/.tools
GOBIN=$tools "$go" install -trimpath -ldflags '-s -w' github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0
"$go" build -trimpath -ldflags '-s -w' -o "$tools/sheaf" ./tools/sheaf
VERSION=$("$tools/sheaf" version | tr -d , | cut -d ' ' -f 2)

# These packages do little or no work for each packet. Without inlining in them, the slim program is smaller.
small=()
for pattern in sheaf/{tools/...,pcap,netstack/tun} sheaf/tunnel/internal/{addrbook,admission,identity} \
	sheaf/engine/{admin,bill,billing,control,health,keylog,observe,page,status,ways} \
	sheaf/engine/{bridge,config,credentials,fleet,host,tlsterm}/... \
	sheaf/engine/{adoption/{deserted,pathrace},lane/advice,routing/{legs,routes,trial},status/{statustext,waycount}} \
	sheaf/internal/base/{acl,advice,boundedfile,brokeraddr,cidr,controlpath,dial,durable,lifecycle,quantity,secretfile,usertext} \
	net net/{http/...,textproto,url} crypto/{tls,x509/...,ecdh,ecdsa,elliptic,rsa,hpke} crypto/internal/fips140/{ecdh,ecdsa,rsa} \
	compress/... encoding/{json,asn1,base32,base64,csv,hex,pem} flag fmt html io/fs log/... math/big mime/... \
	os os/{exec,signal,user} path/... reflect regexp/... text/... vendor/golang.org/x/{text/...,net/...,crypto/cryptobyte} \
	golang.org/x/{crypto/cryptobyte,term,text/...} gvisor.dev/gvisor/pkg/state/... \
	github.com/{spf13,pelletier,pires,rivo,vishvananda,schollz,mitchellh}/...; do
	small+=("-gcflags=$pattern=-l")
done

for target; do
	cpu=${target%-slim}
	case $cpu in
	amd64 | arm64) ARCH=$cpu for=(GOARCH="$cpu") ;;
	armv7) ARCH=arm7 for=(GOARCH=arm GOARM=7) ;;
	mips | mipsle) ARCH=$cpu for=(GOARCH="$cpu" GOMIPS=softfloat) ;;
	*) echo "$0: $target: expected amd64, arm64, armv7, mips or mipsle, with or without -slim" >&2 && exit 2 ;;
	esac
	root=$out/$target
	rm -rf "$root"
	mkdir -p "$root"/{run,var/lib}/sheaf # for the container
	chmod 1777 "$root"/{run,var/lib}/sheaf
	if [ "$cpu" = "$target" ]; then
		NAME=sheaf OTHER=sheaf-slim flags=() compression=gzip
		packaging/stage.sh "$root" /usr "$tools/sheaf"
		env GOOS=linux "${for[@]}" "$go" build -trimpath -ldflags '-s -w' -o "$root/usr/bin/sheaf-demo" ./tools/demo
	else
		# The slim build uses HTTP only on its control socket, which needs no HTTP/2.
		NAME=sheaf-slim OTHER=sheaf flags=(-tags slim,nethttpomithttp2 "${small[@]}") compression=xz
		packaging/stage.sh "$root" /usr
	fi
	env GOOS=linux "${for[@]}" "$go" build -trimpath "${flags[@]}" -o "$root/usr/bin/sheaf" \
		-ldflags "-s -w -X sheaf/engine/version.commit=$(packaging/commit.sh)" ./tools/sheaf

	file=$out/${NAME}_${VERSION}_$cpu
	tar -C "$root" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" -cJf "$file.tar.xz" usr
	# nfpm takes some values from the environment, but not these.
	sed "s|@source@|$source|; s|@compression@|$compression|" packaging/nfpm.yaml >"$tools/nfpm.yaml"
	for format in deb rpm; do
		(cd "$root" && "$tools/nfpm" package -f "$tools/nfpm.yaml" -p $format -t "$file.$format")
	done
	[ "$cpu" = "$target" ] || packaging/openwrt.sh "$out" "$root" "$cpu"
done
shopt -s nullglob
cd "$out" && sha256sum ./*.deb ./*.rpm ./*.tar.xz ./*.ipk ./*.apk >SHA256SUMS
