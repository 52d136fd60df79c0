# rc.sh ROOT PROGRAM stands in for OpenWrt's rc.common: it starts the service that is installed
# in ROOT, and prints what procd would be told. A file of uci is also a script, of these three:
config() { current=${2:-cfg$((++sections))}; eval "all_$1=\"\$all_$1 $current\""; }
option() { eval "uci_${current}_$1=\$2"; }
list() { eval "uci_${current}_$1=\"\$uci_${current}_$1 \$2\""; }

config_load() { . "$ROOT/etc/config/$1"; }
config_get() { eval "$1=\${uci_$2_$3:-\$4}"; }
config_get_bool() { config_get "$@"; }
config_foreach() { for each in $(eval "echo \$all_$2"); do "$1" "$each"; done; }

procd_open_instance() { :; }
procd_set_param() { echo "$@"; }
procd_close_instance() { :; }

ROOT=$1
. "$ROOT/etc/init.d/sheaf"
PROG=$2 GENERATED=$ROOT$GENERATED
start_service
