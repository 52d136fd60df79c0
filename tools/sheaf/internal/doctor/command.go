package doctor

import (
	"cmp"
	"strings"
)

// command returns the line that runs a subcommand of sheaf for the gateway that is being examined.
func (d *doctor) command(subcommand string) string {
	h := d.host.setup()
	return h.Command(subcommand, cmp.Or(d.path, h.DefaultConfig()))
}

// withCommand completes a fix with a line that starts with "sudo sheaf", unless that is empty.
func (d *doctor) withCommand(fix, line string) string {
	if line == "" {
		return fix
	}
	return fix + ": " + d.command(strings.TrimPrefix(line, "sudo sheaf "))
}
