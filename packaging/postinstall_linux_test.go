package packaging

import (
	"strings"
	"testing"
)

// postinstallHost runs the script in an upgrade, with a stand-in for each program that it calls. The gateway is a
// process in /run that has the arguments $@ and the variables $UNIT, or does not run if there are no arguments. The
// check ends with the status $CHECK.
const postinstallHost = `mount -t tmpfs none /run
	mkdir -p /run/systemd/system
	gateway=0
	if [ $# -gt 0 ]; then
		mkfifo /run/started /run/never
		echo 'echo >/run/started; read -r _ </run/never' >/run/gateway
		env -C /run -u SHEAF_CONFIG $UNIT sh /run/gateway "$@" >/dev/null 2>&1 &
		gateway=$!
		trap 'kill $gateway' EXIT
		read -r _ </run/started
	fi
	getent() { :; }
	systemctl() { if [ "$1" = show ]; then echo $gateway; else echo "systemctl $*"; fi; }
	sheaf() { echo "sheaf $*${SHEAF_CONFIG:+ with $SHEAF_CONFIG}" >&2; return $CHECK; }
	set -- configure 0.15.0
	. scripts/postinstall 2>&1`

// The packages and "make install" share this script.
func TestUpgradeRestartsOnlyAfterACheck(t *testing.T) {
	needNamespaces(t)
	const restart, warning = "systemctl try-restart sheaf.service", "the gateway was not restarted"
	for name, test := range map[string]struct {
		gateway, status string
		want, not       string
	}{
		"no gateway runs":      {"", "2", restart, "--check"},
		"the check passes":     {"sheaf up", "0", "sheaf up --check\n" + restart, warning},
		"the check fails":      {"sheaf up -c /etc/sheaf/sheaf.toml", "2", warning, restart},
		"another file":         {"sheaf up -c /srv/a.toml", "0", "sheaf up --check -c /srv/a.toml\n", warning},
		"the flag's long form": {"sheaf up --config=/srv/a.toml", "0", "sheaf up --check -c /srv/a.toml\n", warning},
	} {
		command := []string{"CHECK=" + test.status, "unshare", "--mount", "sh", "-ec", postinstallHost, "host"}
		out := run(t, "env", append(command, strings.Fields(test.gateway)...)...)
		if !strings.Contains(out, test.want) || strings.Contains(out, test.not) {
			t.Errorf("%s: the script prints\n%s\nwant %q, and not %q", name, out, test.want, test.not)
		}
	}
}

// A check of another file would fail, and leave a healthy gateway on the previous program.
func TestUpgradeChecksTheFileOfTheGateway(t *testing.T) {
	needNamespaces(t)
	for name, test := range map[string]struct{ gateway, variable, want string }{
		"a relative path":        {"sheaf up -c a.toml", "UNIT=", " -c /run/a.toml"},
		"a joined flag":          {"sheaf up -c/srv/a.toml", "UNIT=", " -c /srv/a.toml"},
		"the service's variable": {"sheaf up", "UNIT=SHEAF_CONFIG=/srv/a.toml", " -c /srv/a.toml"},
		"the flag and that":      {"sheaf up -c /srv/b.toml", "UNIT=SHEAF_CONFIG=/srv/a.toml", " -c /srv/b.toml"},
		"the operator's one":     {"sheaf up", "SHEAF_CONFIG=/srv/a.toml", ""},
	} {
		command := []string{"CHECK=0", test.variable, "unshare", "--mount", "sh", "-ec", postinstallHost, "host"}
		out := run(t, "env", append(command, strings.Fields(test.gateway)...)...)
		if want := "sheaf up --check" + test.want + "\n"; !strings.Contains(out, want) {
			t.Errorf("%s: the script prints\n%s\nwant %q", name, out, want)
		}
	}
}
