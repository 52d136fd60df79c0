package display

import (
	"fmt"
	"strings"
	"testing"
)

func TestFitProse(t *testing.T) {
	for text, want := range map[string]string{
		"exactly twenty chars\n":            "exactly twenty chars\n",
		"exactly twenty-one ch\n":           "exactly twenty-one\nch\n",
		"  one two three four five":         "  one two three four\n    five",
		"  warning: one two three":          "  warning: one two\n           three",
		"  mode    one two three":           "  mode    one two\n          three",
		"To see it, run: sheaf set -c a":    "To see it, run:\n  sheaf set -c a",
		"error: sheaf cannot use a proxy":   "error: sheaf cannot\nuse a proxy",
		"  sheaf set    # on the other hub": "  sheaf set    # on the other hub",
		"Start the gateway now? [Y/n] ":     "Start the gateway\nnow? [Y/n] ",
	} {
		if got := FitProse(text, 20); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
		if got := FitProse(text, 0); got != text {
			t.Errorf("%q became %q in a pipe", text, got)
		}
	}
}

func TestWhatIsCopiedStaysWhole(t *testing.T) {
	wantWhole := func(format, part string) {
		text := fmt.Sprintf(format, part)
		for width := range len(text) + 1 {
			for _, got := range []string{FitProse(text, width), Hang("fix: ", text, width), fitUnindented(text, width)} {
				if !strings.Contains(got, part) {
					t.Fatalf("%d columns break %s:\n%s", width, part, got)
				}
			}
		}
	}
	for _, command := range []string{
		"sheaf set budget=50MB -c '/a  b/sheaf.toml'",
		`nft insert rule inet fw c oifname '"eth0"' accept && sysctl -w a=1`,
		"/etc/init.d/sheaf enable",
		"setfacl -m u:qemu:x /a /b",
		"ping -M do -s 1400 PEER_ADDRESS",
	} {
		for _, format := range []string{"%s", "    %s", "do it with: %s", `see ("%s") there`, "use `%s` there"} {
			wantWhole(format, command)
			wantWhole(format, "sudo "+command)
		}
	}
	wantWhole("add this, and restart mosquitto: %s", `topic FILTER out 1 "" sheaf/copy/`)
	wantWhole("then run: %s", "unknown --program a b")
	for _, part := range []string{
		"sheaf1_" + strings.Repeat("a-", 50), `carrier = ["quic", "tls"]`, `price = "4 EUR/GB"`, "adopt = false",
		`"allow_anonymous false"`, `"--device /dev/net/tun --cap-add NET_ADMIN"`, `"-extfile san.cnf"`,
		`"persistence true"`, `"connection sheaf"`, `"listener 1883 10.2.0.10"`,
	} {
		wantWhole("write %s, and try again", part)
	}
}

func TestWrappedWriter(t *testing.T) {
	const hosts = "    10.0.0.1 broker.example.net\n"
	out := NewBuffer(20)
	w := Wrapped(NewWriter(out))
	fmt.Fprint(w, hosts)
	fmt.Fprintln(Unwrapped(w), "a record of the gateway's log")
	fmt.Fprint(w, "Start the \x1b gateway? [Y/n] ")
	if want := hosts + "a record of the gateway's log\nStart the \\x1b\ngateway? [Y/n] "; out.String() != want {
		t.Errorf("got %q, want %q", out, want)
	}
}

func TestLineBreakIsLeftToATerminal(t *testing.T) {
	for width, want := range map[int]string{0: "\n  ", 80: " "} {
		if got := LineBreak(Wrapped(NewBuffer(width)), "  "); got != want {
			t.Errorf("%d columns: got %q, want %q", width, got, want)
		}
	}
}

func TestQuotedPathStaysInItsCommand(t *testing.T) {
	const command = `"sheaf up -c "C:\my hub\a.toml""`
	for name, fit := range map[string]func(string, int) string{"FitProse": FitProse, "Wrap": Wrap} {
		if got, want := fit("use "+command+" now", 20), "use\n"+command+"\nnow"; got != want {
			t.Errorf("%s returns %q, want %q", name, got, want)
		}
	}
}
