package display

import (
	"strings"

	"sheaf/internal/base/lazyregexp"
	"sheaf/internal/base/system"
)

var (
	// commandLine matches an indented line that runs sheaf, and any line that runs sudo.
	commandLine = lazyregexp.New(`^(?: *sudo| +sheaf) `)
	// shellWord matches a word of a command with the spaces before it. A comment is one word with the word before it,
	// and a long flag is one word with its value.
	shellWord = lazyregexp.New(` *(?:--[\w-]+ \b)?(?:'[^']*'|"(?:\\.|[^"\\])*"|\\.|[^ ])+(?: +#.*| \\$)?`)
	// proseWord matches a word of a sentence with the spaces before it. A command is one word, whether it is in quotes
	// or ends the line.
	proseWord = lazyregexp.New(` *(?:[^ ]*: sudo .*|run: .*|(?:"(?:sudo|sheaf) (?: "[^"]*"|[^"])*"|[^ ])+)`)
)

// Wrap breaks the lines of a text that are wider than width, at spaces. The further parts of an indented line are
// indented more. Commands can still be pasted: the parts of a command line end in a backslash, and a command within a
// sentence stays whole, as does a word that is too wide.
func Wrap(text string, width int) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if commandLine().MatchString(line) {
			lines[i] = wrapCommand(line, 2*indentOf(line), width)
		} else {
			lines[i] = wrapProse(line, 2*indentOf(line), width)
		}
	}
	return strings.Join(lines, "\n")
}

func indentOf(line string) int { return len(line) - len(strings.TrimLeft(line, " ")) }

func wrapCommand(line string, indent, width int) string {
	if system.IsWindows { // cmd.exe and PowerShell have no mark in common that continues a line.
		return line
	}
	return fill(line, shellWord().FindAllString(line, -1), ` \`, indent, width)
}

func wrapProse(line string, indent, width int) string {
	return fill(line, proseWord().FindAllString(line, -1), "", indent, width)
}

// fill breaks a line between its words. Every part but the last ends in mark, and every part but the first is indented.
func fill(line string, words []string, mark string, indent, width int) string {
	if columns(line) <= width || len(words) < 2 {
		return line
	}
	var done strings.Builder
	part := words[0]
	for i := 1; i < len(words); i++ {
		room := width
		if i < len(words)-1 {
			room -= len(mark)
		}
		if columns(part+words[i]) <= room {
			part += words[i]
			continue
		}
		done.WriteString(part + mark + "\n")
		part = strings.Repeat(" ", indent) + strings.TrimLeft(words[i], " ")
	}
	return done.String() + part
}
