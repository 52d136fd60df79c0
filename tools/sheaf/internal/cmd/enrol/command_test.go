package enrol

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"sheaf/engine/host/hostnet"
	"sheaf/internal/testbed/porttest"
	_ "sheaf/internal/testbed/testenv"
	"sheaf/tools/sheaf/internal/base/machine"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
	"sheaf/tools/sheaf/internal/firewall"
	"sheaf/tools/sheaf/internal/hostsetup"
	"sheaf/tunnel"
)

// A testHost has an empty file system and no programs.
type testHost struct {
	*hostsetup.Host
	t     *testing.T
	stdin string
}

func newTestHost(t *testing.T) *testHost {
	root, run := t.TempDir(), func(context.Context, string) (string, error) { return "", os.ErrNotExist }
	return &testHost{t: t, Host: &hostsetup.Host{
		Machine: machine.Machine{Root: root, Run: run},
		Firewall: &firewall.Host{
			Machine:      machine.Machine{Root: root, Run: run},
			Network:      func() (n firewall.Network, err error) { return n, nil },
			HookedChains: func() (map[firewall.Hook][]string, error) { return nil, nil },
		},
		Attached: []netip.Prefix{netip.MustParsePrefix("10.2.0.1/24"), netip.MustParsePrefix("192.0.2.2/24")},
	}}
}

// sheaf runs a command line, checks its exit code and output, and returns its standard output.
func (h *testHost) sheaf(line string, code int, wants ...string) string {
	h.t.Helper()
	root := &cobra.Command{Use: "sheaf"}
	root.AddCommand(newCommands(func() *hostsetup.Host { return h.Host }, func(cmd *cobra.Command, _ string) error {
		cmd.Println("the gateway runs")
		return nil
	})...)
	var stdout, stderr strings.Builder
	if got := cli.Execute(root, append(strings.Fields(line), "-c", h.DefaultConfig()), strings.NewReader(h.stdin), &stdout, &stderr); got != code {
		h.t.Fatalf("%s: exit code %d\n%s%s", line, got, &stdout, &stderr)
	}
	clitest.WantWords(h.t, stdout.String()+stderr.String(), wants...)
	return stdout.String()
}

func TestInitSpellings(t *testing.T) {
	for flags, wants := range map[string][]string{
		"--broker=1883":                                   {`endpoint = "192.0.2.2:4747"`, `metrics_detail = "summary"`, "/var/lib/sheaf/peers"},
		"--broker":                                        {`reach = ["10.99.0.1:1883"]`, `routes = ["10.99.0.1/32"]`},
		"--broker --metrics :9000":                        {`metrics = ":9000"`},
		"--broker --metrics 9000":                         {`metrics = "127.0.0.1:9000"`},
		"--broker 8883,4222":                              {`reach = ["10.99.0.1:8883", "10.99.0.1:4222"]`},
		"--broker=localhost:5672":                         {`reach = ["10.99.0.1:5672"]`},
		"--broker 10.2.0.10":                              {`reach = ["10.2.0.10:1883"]`, `routes = ["10.99.0.1/32", "10.2.0.10/32"]`},
		"--broker --pool fd99::/64":                       {`reach = ["[fd99::1]:1883"]`},
		"--subnet 10.2.0.0/24,fd02::/64":                  {`reach = ["10.2.0.0/24", "fd02::/64"]`},
		"--broker --endpoint gw.example.net:5000":         {`listen = ":5000"`},
		"--broker --endpoint 2001:db8::1 --listen 5000":   {`endpoint = "[2001:db8::1]:5000"`},
		"--broker --endpoint a.test:443 --listen [::]:88": {`endpoint = "a.test:443"`, `listen = "[::]:88"`},
	} {
		h := newTestHost(t)
		h.sheaf("init "+flags, 0)
		clitest.WantWords(t, clitest.ReadText(t, h.DefaultConfig()), wants...)
	}
}

func TestInitWithoutDestinations(t *testing.T) {
	h := newTestHost(t)
	const nextStep = "Sites can reach no server yet"
	// It is part of the standard output, unlike a warning.
	clitest.WantWords(t, h.sheaf("init", 0), nextStep, "sheaf set adopt+=HOST:PORT", "sheaf set reach+=SUBNET")
	for _, flags := range []string{"--broker", "--subnet 10.2.0.0/24", "--broker mqtts://broker.example.com --no-check"} {
		if out := newTestHost(t).sheaf("init "+flags, 0); strings.Contains(out, nextStep) {
			t.Errorf("init %s prints:\n%s", flags, out)
		}
	}
	clitest.WantWords(t, clitest.ReadText(t, h.DefaultConfig()), "reach = []")
	h.sheaf("invite plant --expires 1.500d", 0, "warning: --expires", "write 1500 or 1.5")
}

func TestInitMetered(t *testing.T) {
	for flag, metered := range map[string]bool{"": false, "--metered=false": false, "--split": false, "--metered": true, "--metered --split": true} {
		h := newTestHost(t)
		h.stdin = "y\n" // Nobody is asked without a terminal.
		h.sheaf("init --broker "+flag, 0)
		if got := h.isMetered(); got != metered {
			t.Errorf("%q: metered is %v", flag, got)
		}
	}
}

// isMetered reports whether the hub and its sites have the metered profile and split mode.
func (h *testHost) isMetered() bool {
	cfg, err := cli.LoadConfig(h.DefaultConfig())
	clitest.Must(h.t, err)
	return cfg.Profile == "metered" && cfg.Sites != nil && cfg.Sites.Profile == "metered" && *cfg.Sites.Split.Enabled
}

func TestInitMistakesWriteNothing(t *testing.T) {
	for flags, want := range map[string]string{
		"hub": "unexpected argument", "--broker=65536": "--broker", "--broker 10.2.0.300": "IP address", "--subnet lan": "not a prefix",
		"--subnet 10.2.0.1/24": "did you mean", "--pool 10.2.0.0/16": "--pool", "--pool 10.99.0.0/31": "no room", `--name a"b`: "name",
		"--endpoint https://a.test": "--endpoint", "--endpoint 0.0.0.0": "that sites dial", "--listen :0": "--listen",
		"--endpoint " + strings.Repeat("a", 251): "255 bytes", "--endpoint 10.2.0.1 --subnet 10.2.0.0/24": "routing loop",
	} {
		h := newTestHost(t)
		flags += " --broker=8883"
		h.sheaf("init "+flags, 2, want)
		if files, _ := os.ReadDir(h.Root); len(files) > 0 {
			t.Errorf("%s left %v", flags, files)
		}
	}
}

func TestInitWithoutIPv6(t *testing.T) {
	h := newTestHost(t)
	clitest.Must(t, os.MkdirAll(filepath.Join(h.Root, "proc/sys/net/ipv4"), 0o755))
	h.sheaf("init --broker --pool 10.99.0.0/16,fd99::/64", 2, "fd99::/64 needs IPv6")
	h.sheaf("init --broker", 0, "listen on 10.99.0.1:1883", "ip_nonlocal_bind")
}

func TestInitOverwritesNothing(t *testing.T) {
	h := newTestHost(t)
	h.sheaf("init --broker", 0, "Wrote", "sudo sheaf up")
	files := func() string {
		return clitest.ReadText(t, h.DefaultConfig()) + clitest.ReadText(t, filepath.Join(h.Root, "etc/sheaf/key"))
	}
	before := files()
	clitest.Must(t, os.Remove(h.DefaultConfig())) // It was interrupted after writing the key.
	h.sheaf("init --broker", 0, "Wrote")
	h.Attached = append(h.Attached, netip.MustParsePrefix("10.99.0.1/16"))
	h.sheaf("init --broker", 0, "unchanged", "down --purge")
	h.sheaf("init --broker=8883", 2, "never overwritten", "down --purge")
	if files() != before {
		t.Error("the key or the configuration has changed")
	}
}

func (h *testHost) dropComments() {
	text := regexp.MustCompile(`(?m)^#.*\n`).ReplaceAllString(clitest.ReadText(h.t, h.DefaultConfig()), "")
	clitest.WriteText(h.t, h.DefaultConfig(), text)
}

func TestInitNeedsNoComments(t *testing.T) {
	h := newTestHost(t)
	h.sheaf("init --broker", 0)
	h.dropComments()
	h.sheaf("init --broker", 0, "unchanged")
}

func TestSubnetsCanShareARange(t *testing.T) {
	const subnets = "invite plant --subnet 10.1.7.0/24 --subnet 192.168.1.0/24 "
	for flags, want := range map[string]string{
		"--map 10.128.0.0/16":                      `"map":["10.128.0.0/17","10.128.128.0/17"]`,
		"--map 10.128.0.0/23 --map 10.128.0.0/23":  `"map":["10.128.0.0/24","10.128.1.0/24"]`,
		"--map 10.128.0.0/16 --map 10.129.0.0/16":  `"map":["10.128.0.0/16","10.129.0.0/16"]`,
		"--subnet 10.1.8.0/24 --map 10.128.0.0/16": `"map":["10.128.0.0/18","10.128.64.0/18","10.128.128.0/18"]`,
	} {
		h := newTestHost(t)
		h.sheaf("init --broker", 0)
		h.sheaf(subnets+"--map 10.128.0.0/24", 2, "too small")
		h.sheaf(subnets+"--uses 200 --map 10.128.0.0/16", 2, "a /16 of its own", "divides a shared --map equally")
		h.sheaf(subnets+"--map 10.128.0.0/32", 2, "--map")
		h.sheaf(subnets+flags, 0)
		h.sheaf("invite --list --json", 0, want)
	}
}

func TestInviteWarnsOfARangeThatTheHostRoutes(t *testing.T) {
	h := newTestHost(t)
	h.Network = func() (*hostnet.Network, error) {
		return &hostnet.Network{Routes: []hostnet.Entry{{Prefix: netip.MustParsePrefix("10.128.0.0/14"), Interface: "ens4"}}}, nil
	}
	h.sheaf("init --broker", 0)
	h.sheaf("invite plant --subnet 192.168.1.0/24 --subnet 192.168.2.0/24 --map 10.128.0.0/16", 0,
		"Warning: --map 10.128.0.0/17 overlaps this host's route to 10.128.0.0/14 on ens4",
		"sheaf invite --revoke ", "sheaf route release 10.128.0.0/17", "sheaf route release 10.128.128.0/17")
	h.sheaf("invite --list", 0, "plant", "open")
}

func TestInviteListRevoke(t *testing.T) {
	h := newTestHost(t)
	h.sheaf("init --subnet 10.2.0.0/24", 0)
	token := h.sheaf("invite pump --uses 9 --expires 90d --subnet 192.168.1.0/24 --map 10.128.0.0/16", 0, "ip route add 10.128.0.0/16 via 10.2.0.1")
	if len(strings.Fields(token)) != 1 {
		t.Errorf("standard output has more than the token: %s", token)
	}
	h.sheaf("invite --list", 0, "pump", "open", "0 of 9")
	h.sheaf("invite --list --json", 0, `"uses":9`, `"used":0`)
	h.sheaf("invite --revoke pump", 0, "Revoked")
	h.sheaf("invite --revoke pump", 2, "no invitation")
	h.sheaf("invite", 2, "one name")
	h.sheaf("invite a --reach all", 2, "reach")
	h.sheaf("invite --list", 0, "no invitations")
}

func TestInviteReplace(t *testing.T) {
	h := newTestHost(t)
	h.sheaf("init --broker", 0)
	h.sheaf("invite --replace plant", 2, "no peer plant")
	peer := fmt.Sprintf("fingerprint = %q\nallowed = '10.99.0.2'", tunnel.Fingerprint{1})
	clitest.Must(t, os.WriteFile(filepath.Join(h.Root, "var/lib/sheaf/peers/plant.toml"), []byte(peer), 0o644))
	h.sheaf("invite plant", 2, "use --replace")
	h.sheaf("invite --replace plant --subnet 10.1.0.0/16", 2, "replace", "subnet")
	h.sheaf("invite plant --replace --expires 30d", 0, "sheaf1_", "old key keeps working")
	h.sheaf("invite --list", 0, "plant", "open", "replacement")
	h.sheaf("invite --list --json", 0, `"replaces":["`+tunnel.Fingerprint{1}.String())
	h.sheaf("invite --revoke plant", 0, "Revoked")
}

func TestOverrideEndpoint(t *testing.T) {
	for text, want := range map[string]string{
		"b.test": "b.test:443", "b.test:88": "b.test:88", ":88": "a.test:88", "88": "a.test:88", " 192.0.2.1 ": "192.0.2.1:443",
		"2001:db8::1": "[2001:db8::1]:443", "[2001:db8::1]:88": "[2001:db8::1]:88", "": "", "b.test:0": "", "https://b.test": "",
	} {
		if got, err := overrideEndpoint("a.test:443", text); got != want || (err == nil) != (want != "") {
			t.Errorf("%q: got %q, %v", text, got, err)
		}
	}
}

func TestJoinInput(t *testing.T) {
	hub, site := newTestHost(t), newTestHost(t)
	hub.sheaf("init --broker --endpoint "+porttest.Free(t), 0)
	token := hub.sheaf("invite plant", 0)
	site.sheaf("join", 2, "empty")
	site.sheaf("join "+token[:80], 2, "truncated")
	site.sheaf("join --timeout 10ms "+token[:80]+" "+token[80:], 1, "repeat the command")
	site.stdin = token + strings.Repeat(" ", maxTokenInput-len(token))
	site.sheaf("join --timeout 10ms -", 1, "repeat the command")
	site.stdin += " "
	site.sheaf("join", 2, "more than 4096 bytes")
	if _, err := promptToken(strings.NewReader(token[:80]+"\n"+token[80:]+"y\n"), io.Discard); err != nil {
		t.Error(err)
	}
}

func TestParseLifetime(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"1s": time.Second, "1.5d": 36 * time.Hour, "2w": 336 * time.Hour, "10y": 87600 * time.Hour,
		"999ms": 0, "87601h": 0, "1e30y": 0, "-1d": 0, "7": 0, "NaNd": 0,
	} {
		if got, err := parseLifetime(text); got != want || (err == nil) != (want != 0) {
			t.Errorf("%s: got %v, %v", text, got, err)
		}
	}
}
