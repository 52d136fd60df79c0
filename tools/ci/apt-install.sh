#!/bin/sh
# apt-install.sh PACKAGE... installs Debian packages, unless all of them are installed already.
set -eu
if [ "$(dpkg-query -Wf '${db:Status-Status}\n' "$@" 2>&1 | sort -u)" != installed ]; then
	apt-get update -q
	DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends "$@"
fi
