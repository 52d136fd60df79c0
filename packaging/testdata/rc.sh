# rc.sh ROOT PROGRAM [ACTION] stands in for OpenWrt's rc.common. It runs an action of the service
# that is installed in ROOT. By default it starts it, and prints what procd would be told.
# If PROGRAM is empty, the service finds the program itself.
# These three functions turn a UCI file into a script.
config() { current=${2:-cfg$((++sections))}; eval "all_$1=\"\$all_$1 $current\""; }
option() { eval "uci_${current}_$1=\$2"; }
list() { eval "uci_${current}_$1=\"\$uci_${current}_$1 \$2\""; }

config_load() { . "$ROOT/etc/config/$1"; }
config_get() { eval "$1=\${uci_$2_$3:-\$4}"; }
config_get_bool() {
	config_get "$@"
	case $(eval "echo \$$1") in 1 | on | true | yes | enabled) eval "$1=1" ;; *) eval "$1=0" ;; esac
}
config_foreach() { for each in $(eval "echo \$all_$2"); do "$1" "$each"; done; }

procd_open_instance() { :; }
procd_set_param() { echo "$@"; }
procd_close_instance() { :; }

start() { start_service; }

procd_running() { [ -e "$ROOT/var/pid" ] && grep -qs 'State:.[^Z]' "/proc/$(cat "$ROOT/var/pid")/status"; }

# Like procd, this does not itself wait until the gateway has ended.
stop() {
	if procd_running; then
		(sleep 1 && kill "$(cat "$ROOT/var/pid")") >/dev/null 2>&1 &
	fi
	service_stopped
}
service_stopped() { :; }
shutdown() { stop; }

ROOT=$1
. "$ROOT/etc/init.d/sheaf"
PROG=${2:-$PROG} GENERATED=$ROOT$GENERATED
case " start_service boot shutdown $EXTRA_COMMANDS " in
*" ${3:-start_service} "*) "${3:-start_service}" ;;
*) exit 2 ;;
esac
