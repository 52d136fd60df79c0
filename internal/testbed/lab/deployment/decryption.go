package deployment

import (
	"fmt"
	"regexp"
	"strings"
)

var decryptCommand = regexp.MustCompile(`warn +savings +TLS to .* is not decrypted.*\n.*: (sudo sheaf set --site plant \S+) --certificate FILE --key FILE\n`)

// Decrypt checks that both doctors blame TLS for the low savings, and runs the hub's command with the broker's files.
func (l *Lab) Decrypt() {
	l.Plant.WantOutput("sheaf doctor", `warn +savings +TLS to [^\n]*\n[^\n]*on the hub[^\n]*adopt\+=[^\n]* --certificate`)
	out := l.Hub.Sh("sheaf doctor || true")
	command := decryptCommand.FindStringSubmatch(out)
	if command == nil {
		l.T.Fatalf("doctor names no command:\n%s", out)
	}
	if out := l.Hub.Enrol(command[1] + l.certificateFlags); !strings.Contains(out, "In effect") {
		l.T.Errorf("the command is not in effect:\n%s", out)
	}
	l.chooseSigning(false)
	l.T.Logf("%d bytes with decryption", l.Measure(l.Route))
}

// chooseSigning answers doctor's warning that the broker's certificate has a name which the site has not adopted.
func (l *Lab) chooseSigning(sign bool) {
	l.Hub.WantOutput("sheaf doctor", `warn +adoption [^\n]*also valid for "broker.test"\n[^\n]*sign = true or false`)
	l.Hub.Sh(fmt.Sprintf(`sed -i '/^\[\[adoption]]/a sign = %t' /etc/sheaf/sheaf.toml && sheaf reload`, sign))
}
