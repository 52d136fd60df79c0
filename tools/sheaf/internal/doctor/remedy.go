package doctor

import (
	"fmt"
	"slices"
	"strings"

	"sheaf/internal/base/advice"
	"sheaf/tools/sheaf/internal/base/display"
)

// A remedy is the fix of a finding. The zero value is no fix.
type remedy struct {
	advice.Text
	// next is a further command for this gateway, which is printed on a line of its own. It may be zero.
	next advice.Command
}

// plain returns a remedy that has no command of sheaf for this gateway, and no name or number that varies.
func plain(words string) remedy { return remedy{Text: advice.Plain(words)} }

// fixf is [advice.Textf] for a remedy. An argument may be another remedy.
func fixf(format string, args ...any) (r remedy) {
	args = slices.Clone(args)
	for i, arg := range args {
		if part, ok := arg.(remedy); ok {
			args[i] = part.Text
			r.next = part.next
		}
	}
	r.Text = advice.Textf(format, args...)
	return r
}

// then returns the remedy with a subcommand that must be run after it.
func (r remedy) then(subcommand string) remedy { return remedy{r.Text, command(subcommand)} }

// command returns a subcommand of sheaf for the gateway that is being examined. The words are quoted.
func command(subcommand string, words ...string) advice.Command {
	return advice.Here("sudo sheaf "+subcommand, words...)
}

// onHub returns a subcommand of sheaf for a site's hub.
func onHub(subcommand string) advice.Command { return advice.On("the hub", "sudo sheaf "+subcommand) }

// asRoot returns the line that runs other programs as root.
func (d *doctor) asRoot(commands ...string) string { return d.host.setup().RootLine(commands...) }

// printFix prints a fix with its text at a column. Nothing may follow a command on its line, so that it can be pasted.
func (d *doctor) printFix(column int, fix remedy) {
	d.printLabelled(fmt.Sprintf("%*s", column, "fix: "), d.render(fix.Text))
	if fix.next.Line != "" {
		d.printLabelled(strings.Repeat(" ", column), "then run here: "+display.OneLine(d.shell.Line(fix.next)))
	}
}

// render returns a text as one line, with commands that can be pasted.
func (d *doctor) render(t advice.Text) string { return display.OneLine(d.shell.Text(t)) }
