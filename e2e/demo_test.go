//go:build linux

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
)

const (
	// asDemoUser begins a command of an ordinary user, whose home and temporary files are in /run/home.
	asDemoUser = "setpriv --reuid 65534 --regid 65534 --clear-groups env -i -C /run/home HOME=/run/home TMPDIR=/run/home PATH=/usr/bin:/bin "
	// forbidUserNamespaces ends a command of unshare. The limit applies only inside that command's user namespace.
	forbidUserNamespaces = ` sh -c 'echo 0 >/proc/sys/user/max_user_namespaces && exec setpriv --inh-caps -all "$@"' sh `
	demoRoundTrip        = `sheaf demo --tun -- mosquitto_rr -h 10.2.0.10 -t hello -e hello -m "through the tunnel"`
)

// A demoHost has sheaf, and its own node of the TUN driver with the mode that distributions give it.
type demoHost struct {
	*userhost.Host
	t *testing.T
}

// TestDemoTUN runs "sheaf demo --tun" in several ways, and each must leave the host as it was.
func TestDemoTUN(t *testing.T) {
	lab.Require(t)
	install := fmt.Sprintf("install %s /usr/bin/sheaf && install %s /usr/bin/sheaf-demo", lab.Sheaf(t), lab.Demo(t))
	lab.Parallel(t)
	for name, test := range map[string]func(demoHost){
		"round trip":  demoHost.testRoundTrip,
		"page":        demoHost.testPage,
		"suggestions": demoHost.testSuggestions,
		"exit codes":  demoHost.testExitCodes,
		"terminal":    demoHost.testTerminal,
		"sudo":        demoHost.testSudo,
		"signals":     demoHost.testSignals,
	} {
		t.Run(name, func(t *testing.T) {
			h := demoHost{userhost.New(lab.New(t, 0), "laptop"), t}
			h.Sh(install + " && install -d -o 65534 /run/home && mkdir /run/sheaf")
			h.Sh("mount -t tmpfs -o mode=755 tmpfs /dev/net && mknod -m 666 /dev/net/tun c 10 200")
			h.Sh("mount --make-rshared /") // As under systemd, a careless mount would now spread to this host.
			if t.Failed() {
				return
			}
			before := h.state()
			test(h)
			if after := h.state(); after != before {
				t.Errorf("the host has changed from\n%s\nto\n%s", before, after)
			}
		})
	}
}

// state describes the host. The files in /run include everything that was written to /etc, /usr and /var.
func (h demoHost) state() string {
	return h.Sh("ip -br address; ip route show table all; ip rule; sysctl net.ipv4.ip_forward; grep -E ' /(proc|sys|run) ' /proc/mounts; find /run | sort")
}

// want runs a line, checks its exit code and parts of its output, and returns the output.
func (h demoHost) want(line string, code int, parts ...string) string {
	h.t.Helper()
	out := h.Sh(line + "\necho \"exit code $?.\"")
	for _, part := range append(parts, fmt.Sprintf("exit code %d.", code)) {
		if !strings.Contains(out, part) {
			h.t.Errorf("%s: no %q in\n%s", line, part, out)
		}
	}
	return out
}

// figure returns the number that a pattern captures in some output.
func (h demoHost) figure(out, pattern string) float64 {
	h.t.Helper()
	m := regexp.MustCompile(pattern).FindStringSubmatch(out)
	if m == nil {
		h.t.Fatalf("no %q in\n%s", pattern, out)
	}
	n, err := strconv.ParseFloat(m[1], 64)
	h.Lab.OrFatal(err)
	return n
}

// bytes returns the figures of the demo's summary.
func (h demoHost) bytes(out string) (without, with float64) {
	h.t.Helper()
	return 1000 * h.figure(out, `without sheaf: +(\S+) kB`), 1000 * h.figure(out, `with sheaf: +(\S+) kB`)
}

func (h demoHost) testRoundTrip() {
	out := h.want(asDemoUser+demoRoundTrip, 0, testMessage, "too little traffic")
	if without, with := h.bytes(out); without == 0 || with == 0 {
		h.t.Errorf("the message was not counted:\n%s", out)
	}
	if out := h.Sh(asDemoUser + demoRoundTrip + " 2>/dev/null"); out != testMessage {
		h.t.Errorf("the standard output is %q", out)
	}
}

func (h demoHost) testPage() {
	for _, in := range pagesInstructions(h.t, demoSection) {
		h.want(asDemoUser+in.text, 0, "with sheaf:")
	}
}

// testSuggestions passes the commands that the demo prints to its shell.
func (h demoHost) testSuggestions() {
	welcome := h.Sh(asDemoUser + "sheaf demo --tun")
	script := strings.Join(regexp.MustCompile(`(?m)^    \S.*\n`).FindAllString(welcome, -1), "")
	script = strings.Replace(script, "mosquitto_sub", "mosquitto_sub -C 3", 1)
	out := h.want(asDemoUser+"sheaf demo --tun <<'EOF'\nset -e\n"+script+"sheaf status -c /run/sheaf/hub/sheaf.toml\nEOF", 0,
		`/telemetry {"seq":`, "\n"+testMessage, "bytes from 10.2.0.10", "10.2.0.0/24 dev sheaf0", "split mode", "plant-7")
	const payload = 1000 * len(`{"reading":1}`)
	if without, with := h.bytes(out); without < float64(payload) || with >= without {
		h.t.Errorf("want a saving on at least %d bytes:\n%s", payload, out)
	}
}

func (h demoHost) testExitCodes() {
	const demo = asDemoUser + "sheaf demo --tun "
	h.want(demo+`sh -c 'sleep 3600 & echo "<$1>"; exit 7' sh 'a  $b'`, 7, "<a  $b>", "with sheaf:")
	h.want(demo+"-- no-such-client", 127, "no-such-client", "not found")
	h.want(demo+"-- /etc/passwd", 126, "permission denied")
	h.want(demo+"-- rm /run/sheaf/site/control", 0, "the bytes are unknown")
	h.want(asDemoUser+"sheaf-demo --tun --sheaf false", 2, "the hub's gateway: it has exited with 1")
}

// testTerminal checks that the shell has job control, and that the calling script can use the terminal afterwards.
func (h demoHost) testTerminal() {
	const typed = `printf '%s\n' 'case $- in *m*) exit 5; esac; exit 6' typed | `
	for _, demo := range []string{"sheaf demo --tun", "sheaf demo --tun -- sh"} {
		h.want(typed+asDemoUser+`script -qec '`+demo+`; code=$?; read word; echo "$code, $word"' /dev/null`, 0, "5, typed")
	}
}

func (h demoHost) testSudo() {
	const advice = "run the command with sudo"
	h.want(asDemoUser+"unshare --map-current-user --keep-caps"+forbidUserNamespaces+demoRoundTrip, 2, "/proc/sys/user", advice)
	h.want(asDemoUser+"unshare --map-root-user"+forbidUserNamespaces+demoRoundTrip, 0, testMessage)
	// A container covers parts of /proc. The namespaces can then be created, but not set up.
	h.want(`unshare --mount sh -c 'mount --bind /dev/null /proc/uptime && exec "$@"' sh `+asDemoUser+demoRoundTrip, 2, "mounting /proc", advice)
	h.want("setpriv --bounding-set -sys_admin "+demoRoundTrip, 2, "must be privileged")
	h.Sh("chmod 600 /dev/net/tun")
	h.want(asDemoUser+demoRoundTrip, 2, "/dev/net/tun", advice)
	h.want(demoRoundTrip, 0, testMessage)
}

// testSignals signals only the process that the user has started. A daemon that the command has left must end too.
func (h demoHost) testSignals() {
	for _, c := range []struct {
		user   string
		signal syscall.Signal
	}{{asDemoUser, syscall.SIGTERM}, {asDemoUser, syscall.SIGKILL}, {"", syscall.SIGKILL}} {
		p := h.Start("exec " + c.user + "sheaf demo --tun -- sh -c 'setsid -f sleep 3600; readlink /proc/self/ns/pid; exec sleep 3600'")
		p.AwaitOutput("]\n")
		inside := processesIn(strings.TrimSpace(p.Log.String()))
		if len(inside) < 5 {
			h.t.Fatalf("want init, two gateways, the command and its daemon: %v", inside)
		}
		h.Lab.OrFatal(p.Cmd.Process.Signal(c.signal))
		for _, process := range inside {
			lab.Eventually(h.t, lab.HangGuard, func() string {
				_, err := os.Readlink(process + "/ns/net") // A zombie holds no network.
				return lab.MissingUnless(err != nil, fmt.Sprintf("%s is left after signal %d", process, c.signal))
			})
		}
		<-p.Done
		hasSummary := strings.Contains(p.Log.String(), "with sheaf:")
		if c.signal == syscall.SIGTERM && (p.Cmd.ProcessState.ExitCode() != 128+int(c.signal) || !hasSummary) {
			h.t.Errorf("after SIGTERM: %v\n%s", p.Err, p.Log.String())
		}
	}
}

// processesIn returns the directories in /proc of a PID namespace's processes.
func processesIn(namespace string) (found []string) {
	all, _ := filepath.Glob("/proc/[0-9]*")
	for _, process := range all {
		if own, _ := os.Readlink(process + "/ns/pid"); own == namespace {
			found = append(found, process)
		}
	}
	return found
}
