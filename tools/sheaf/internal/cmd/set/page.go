package set

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"sheaf/engine/status"
	"sheaf/internal/store/setkeys"
	"sheaf/tools/sheaf/internal/base/display"
)

// changesOnlyPage reports whether the changes are about the status page alone, and so need no --local.
func changesOnlyPage(changes []setkeys.Change) bool {
	return len(changes) > 0 &&
		!slices.ContainsFunc(changes, func(c setkeys.Change) bool { return c.Key != setkeys.KeyPage })
}

// checkPage fails if the gateway could not open the page at a new address. That address must not
// stay in the file, because it would keep the gateway from starting again.
func (c *command) checkPage(inEffect []status.Setting, unapplied []string) error {
	wanted := setkeys.Find(c.file.Settings(), setkeys.KeyPage).Value
	if wanted == c.cfg.HTTP || wanted == setkeys.Find(inEffect, setkeys.KeyPage).Value {
		return nil
	}
	return errors.New(display.OneLine(strings.Join(unapplied, "; ")))
}

// writePage says where the status page is, and who can read it.
func (c *command) writePage() {
	address := display.Escape(c.cfg.PageAddress())
	switch {
	case address == "":
		fmt.Fprintln(c.out, "The status page is off.")
	case c.cfg.HTTPTokenFile != "":
		fmt.Fprintf(c.out, "The status page is at http://%s/ and asks for the token in %s.\n",
			address, c.cfg.HTTPTokenFile)
	default:
		_, port, _ := net.SplitHostPort(address) // The configuration has been validated.
		fmt.Fprintf(c.out, "The status page is at http://%s/ for every user of this host.\n", address)
		fmt.Fprintf(c.out, "To open it from another host, run there: ssh -L %s THIS-HOST\n",
			display.ShellQuote(port+":"+address))
	}
}
