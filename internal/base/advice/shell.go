package advice

import (
	"slices"
	"strings"

	"sheaf/internal/base/usertext"
)

// A Sudo says what becomes of sudo in suggested commands.
type Sudo uint8

// These are the values of [Sudo].
const (
	SudoAsWritten Sudo = iota
	SudoAlways         // The user runs sheaf through sudo.
	SudoMissing        // This host has no sudo, but its peers may have.
	SudoNeedless       // The gateway is rootless, and its peers are taken to be rootless too.
)

// A Shell describes how the user runs sheaf for one gateway. The zero value changes no command.
type Shell struct {
	// Config and Control are the values of -c and --control, or empty if the defaults select the gateway.
	Config, Control string
	// Controlled lists the subcommands that take --control.
	Controlled []string
	Sudo       Sudo
}

// Line returns the line that the user can paste.
func (s Shell) Line(c Command) string {
	line := c.Line
	bare := strings.TrimPrefix(line, "sudo ")
	isLocal := c.On == ""
	switch {
	case s.Sudo == SudoNeedless, s.Sudo == SudoMissing && isLocal:
		line = bare
	case s.Sudo == SudoAlways && isLocal:
		line = "sudo " + bare
	}
	if !isLocal {
		return line
	}
	if s.Config != "" {
		line += " -c " + usertext.ShellQuote(s.Config)
	}
	subcommand, _, _ := strings.Cut(strings.TrimPrefix(bare, "sheaf "), " ")
	if s.Control != "" && slices.Contains(s.Controlled, subcommand) {
		line += " --control " + usertext.ShellQuote(s.Control)
	}
	return line
}

// Here is short for the [Shell.Line] of [Here].
func (s Shell) Here(line string, words ...string) string { return s.Line(Here(line, words...)) }

// Text returns a message in which each command is the line that the user can paste.
func (s Shell) Text(t Text) string { return t.WithLines(s.Line) }

// WithLines returns the message, in which each command is replaced by the line that a function returns for it.
func (t Text) WithLines(line func(Command) string) string {
	var done strings.Builder
	rest := t.Words
	for _, c := range t.Commands {
		before, after, found := strings.Cut(rest, c.Line)
		if found {
			done.WriteString(before + line(c))
			rest = after
		}
	}
	return done.String() + rest
}
