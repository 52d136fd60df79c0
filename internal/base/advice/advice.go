// Package advice holds messages that suggest commands of sheaf.
//
// The author of a message knows on which host each command runs, but not how the user selects the gateway. The author
// therefore passes each [Command] as an argument of [Textf] or [Errorf]. The message keeps its commands, and the code
// that prints it lets a [Shell] add -c and sudo. A command that is only mentioned, or that acts on no gateway, is
// ordinary text.
package advice

import (
	"fmt"

	"sheaf/internal/base/usertext"
)

// A Command is a line for a shell.
type Command struct {
	// On says where to run it. It is empty for this gateway's host.
	On   string `json:"on,omitempty"`
	Line string `json:"line"`
}

// Here returns a command for the gateway that the user is working with. The words are quoted and appended to the line.
func Here(line string, words ...string) Command { return On("", line, words...) }

// On is like [Here] for another host, such as "the hub".
func On(host, line string, words ...string) Command {
	for _, word := range words {
		line += " " + usertext.ShellQuote(word)
	}
	return Command{On: host, Line: line}
}

// String returns the line as its author wrote it.
func (c Command) String() string { return c.Line }

// A Text is a message with the commands that it suggests.
type Text struct {
	// Kind is the same for messages that differ only in their arguments, such as names and numbers.
	Kind  string
	Words string
	// Commands lists the commands in the order in which their lines occur in Words.
	Commands []Command
}

// Textf formats a message. It keeps the commands of each argument that is a [Command], a Text or an error.
func Textf(format string, args ...any) Text {
	t := Text{Kind: format, Words: fmt.Sprintf(format, args...), Commands: commandsIn(args)}
	for _, arg := range args {
		if part, ok := arg.(Text); ok {
			t.Kind += part.Kind
		}
	}
	return t
}

// Plain returns a message that suggests no command, and is a kind of its own.
func Plain(words string) Text { return Text{Kind: words, Words: words} }

// Join returns one message for several, with a separator between them.
func Join(texts []Text, separator string) (all Text) {
	for i, t := range texts {
		if i > 0 {
			all.Words += separator
		}
		all.Kind += t.Kind
		all.Words += t.Words
		all.Commands = append(all.Commands, t.Commands...)
	}
	return all
}

// String returns the message as its author wrote it.
func (t Text) String() string { return t.Words }

// IsEmpty reports whether the message has no words.
func (t Text) IsEmpty() bool { return t.Words == "" }

func commandsIn(args []any) (commands []Command) {
	for _, arg := range args {
		switch arg := arg.(type) {
		case Command:
			commands = append(commands, arg)
		case Text:
			commands = append(commands, arg.Commands...)
		case error:
			commands = append(commands, commandsOf(arg)...)
		}
	}
	return commands
}

// Header is the HTTP header in which the control socket sends the commands of an error, as JSON.
const Header = "Sheaf-Commands"

// An advisingError is an error whose message suggests commands.
type advisingError struct {
	error
	commands []Command
}

func (e *advisingError) Unwrap() error { return e.error }

// Errorf is like [fmt.Errorf], and keeps the commands of its arguments as [Textf] does.
func Errorf(format string, args ...any) error {
	return WithCommands(fmt.Errorf(format, args...), commandsIn(args))
}

// WithCommands returns an error that says which commands the message of err suggests.
func WithCommands(err error, commands []Command) error {
	return &advisingError{error: err, commands: commands}
}

// Of returns the message of an error, with the commands of the errors that it wraps.
func Of(err error) Text { return Text{Words: err.Error(), Commands: commandsOf(err)} }

func commandsOf(err error) (commands []Command) {
	switch err := err.(type) {
	case *advisingError:
		return err.commands
	case interface{ Unwrap() error }:
		return commandsOf(err.Unwrap())
	case interface{ Unwrap() []error }:
		for _, wrapped := range err.Unwrap() {
			commands = append(commands, commandsOf(wrapped)...)
		}
	}
	return commands
}

// A FixError is an error whose message ends with its fix, which doctor prints on a line of its own.
type FixError struct {
	Err error
	Fix string
}

func (e *FixError) Error() string { return e.Err.Error() + "; " + e.Fix }
func (e *FixError) Unwrap() error { return e.Err }
