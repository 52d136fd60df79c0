//go:build linux

package deployment

import (
	"fmt"
	"regexp"
	"strings"
)

var decryptCommand = regexp.MustCompile(
	`warn +savings +TLS to .* is not decrypted.*\n.*: (sudo sheaf set --site plant \S+) --certificate FILE --key FILE\n`)

var signCommand = regexp.MustCompile(
	`warn +adoption .*also valid for "www.broker.test"\n.*: (sudo sheaf set --site plant \S+ sign=)true\n`)

// Decrypt checks that both doctors blame TLS for the low savings, and runs the hub's command with the broker's files.
func (l *Lab) Decrypt() {
	l.Plant.WantOutput("sheaf doctor",
		`warn +savings +TLS to [^\n]*\n[^\n]*on the hub[^\n]*adopt\+=[^\n]* --certificate`)
	out := l.Hub.Sh("sheaf doctor || true")
	command := decryptCommand.FindStringSubmatch(out)
	if command == nil {
		l.T.Fatalf("doctor names no command:\n%s", out)
	}
	want := "In effect"
	if l.setup.Clients == ClientsOnGateway {
		want = "Accepted, but the hub knows no LAN of the site"
	}
	if out := l.Hub.Enrol(command[1] + l.certificateFlags); !strings.Contains(out, want) {
		l.T.Errorf("the command does not say %q:\n%s", want, out)
	}
	l.chooseSigning(false)
	l.T.Logf("%d bytes with decryption", l.Measure(l.Route))
}

// chooseSigning answers doctor's warning that the broker's certificate has a name which the site has not adopted.
func (l *Lab) chooseSigning(sign bool) {
	out := l.Hub.Sh("sheaf doctor || true")
	command := signCommand.FindStringSubmatch(out)
	if command == nil {
		l.T.Fatalf("doctor names no command:\n%s", out)
	}
	l.Hub.Enrol(fmt.Sprint(command[1], sign))
}
