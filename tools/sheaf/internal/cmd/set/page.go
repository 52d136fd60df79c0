package set

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"sheaf/engine"
	"sheaf/engine/config/setkeys"
	"sheaf/engine/status"
	"sheaf/internal/base/advice"
	"sheaf/internal/base/cidr"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/base/machine"
)

// changesOnlyPage reports whether the changes are about the status page alone, and so need no --local.
func changesOnlyPage(changes []setkeys.Change) bool {
	return len(changes) > 0 &&
		!slices.ContainsFunc(changes, func(c setkeys.Change) bool { return !setkeys.IsPageKey(c.Key) })
}

// checkPageToken fails if the edited file names a token that the gateway would refuse.
func (c *command) checkPageToken() error {
	file := setkeys.Find(c.file.Settings(), setkeys.KeyPageToken).Value
	_, err := (&engine.Config{HTTP: "on", HTTPTokenFile: file}).PageToken()
	return err
}

// checkPage fails if the gateway could not open the page with a new address or token. That setting must not
// stay in the file, because it would keep the gateway from starting again.
func (c *command) checkPage(inEffect []status.Setting, unapplied []string) error {
	if len(unapplied) == 0 {
		return nil
	}
	for key, earlier := range setkeys.PageSettings(c.cfg) {
		wanted := setkeys.Find(c.file.Settings(), key).Value
		if wanted != earlier && wanted != setkeys.Find(inEffect, key).Value {
			return errors.New(display.OneLine(strings.Join(unapplied, "; ")))
		}
	}
	return nil
}

// writePage says where the status page is, and how to open it. It does not print the token, because the output of a
// script often ends up in a log.
func (c *command) writePage() {
	address := display.Escape(c.cfg.PageAddress())
	if address == "" {
		fmt.Fprintln(c.out, "The status page is off.")
		return
	}
	fmt.Fprintf(c.out, "The status page is at http://%s/ and asks for a token.\n", address)
	if file := c.cfg.PageTokenPath(); file != "" {
		fmt.Fprintf(c.out, "To show the token once the gateway runs, run: %s\n",
			advice.Shell{Sudo: c.shell.Sudo}.Here(machine.ShowCommand(display.Escape(file))))
	}
	if host, port, _ := net.SplitHostPort(address); cidr.IsLoopbackHost(host) { // The configuration has been validated.
		fmt.Fprintf(c.out, "To open the page from another host, run there: ssh -L %s THIS-HOST\n",
			display.ShellQuote(port+":"+address))
	}
}
