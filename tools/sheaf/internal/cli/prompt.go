package cli

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"
)

// IsTerminal reports whether an input is a terminal.
func IsTerminal(r io.Reader) bool {
	f, ok := r.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// An Answer is what an empty line means at a prompt.
type Answer bool

// These are the default answers.
const (
	DefaultYes Answer = true
	DefaultNo  Answer = false
)

// Prompt returns a function that asks until it gets an answer. The end of the input means no.
func Prompt(in io.Reader, out io.Writer, empty Answer) func(question string) bool {
	choices := " [y/N] "
	if empty == DefaultYes {
		choices = " [Y/n] "
	}
	lines := bufio.NewScanner(in)
	return func(question string) bool {
		for {
			fmt.Fprint(out, question, choices)
			if !lines.Scan() {
				return false
			}
			switch strings.ToLower(strings.TrimSpace(lines.Text())) {
			case "":
				return bool(empty)
			case "y", "yes":
				return true
			case "n", "no":
				return false
			}
		}
	}
}
