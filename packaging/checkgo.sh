#!/bin/sh
# checkgo.sh HAVE WANT warns if the Go release HAVE, such as go1.26.8, is older than WANT. It never fails.

# rank prints a number that orders releases. It prints nothing for a development build.
rank() {
	echo "$1" | awk -F '[^0-9]+' '/^go[0-9]+\.[0-9]/ { print $2 * 1000000 + $3 * 1000 + (/^go[0-9]+\.[0-9]+\./ ? $4 : 0) }'
}

have=$(rank "$1") want=$(rank "$2")
if [ "$have" ] && [ "$want" ] && [ "$have" -lt "$want" ]; then
	echo "warning: $1 is older than $2, which the packages use, and lacks its fixes to crypto/tls. To build with that release, run: GOTOOLCHAIN=$2 make build" >&2
fi
