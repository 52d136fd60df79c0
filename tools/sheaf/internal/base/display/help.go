package display

import (
	"slices"
	"strings"

	"sheaf/internal/base/lazyregexp"
	"sheaf/internal/base/system"
	"sheaf/internal/base/usertext"
)

// listLabel matches what precedes the text of a list's item: a bullet, a number, or an indented term such as a flag.
var listLabel = lazyregexp.New(`^(?: *(?:[-*]|\d+\.) +| +\S.*?  +)`)

// exampleIndent is the indentation of an example's further lines.
const exampleIndent = 6

// FitHelp lays out a command's help for a width, wherever its source has broken the lines. It refills each paragraph
// and each item of a list that is too wide, and breaks examples so that they can still be pasted.
func FitHelp(help string, width int) string {
	var fitted []string
	inExamples := false
	for lines := strings.Split(help, "\n"); len(lines) > 0; {
		first := lines[0]
		if first != "" && indentOf(first) == 0 {
			inExamples = first == "Examples:"
		}
		var block string
		if inExamples || commandLine().MatchString(first) {
			block, lines = fitExample(lines, width)
		} else {
			block, lines = fitParagraph(lines, width)
		}
		fitted = append(fitted, block)
	}
	return strings.Join(fitted, "\n")
}

// fitExample lays out the command or comment with which the lines begin, and returns the lines after it.
func fitExample(lines []string, width int) (block string, rest []string) {
	command := lines[0]
	rest = lines[1:]
	if margin := command[:indentOf(command)] + "# "; strings.HasPrefix(command, margin) {
		comment := wrapProse(command[len(margin):], 0, width-len(margin))
		return margin + strings.ReplaceAll(comment, "\n", "\n"+margin), rest
	}
	for strings.HasSuffix(command, ` \`) && len(rest) > 0 {
		command = strings.TrimSuffix(command, `\`) + strings.TrimLeft(rest[0], " ")
		rest = rest[1:]
	}
	if system.IsWindows {
		command = exampleForWindows(command)
	}
	return wrapCommand(command, exampleIndent, width), rest
}

// exampleForWindows translates an example from a POSIX shell. The service's files become those of the current directory.
func exampleForWindows(command string) string {
	return usertext.Requote(strings.NewReplacer("sudo sheaf ", "sheaf ", " /etc/sheaf/", " ").Replace(command))
}

// fitParagraph lays out the paragraph or item with which the lines begin, and returns the lines after it.
func fitParagraph(lines []string, width int) (block string, rest []string) {
	text := lines[0]
	if text == "" {
		return "", lines[1:]
	}
	indent := max(indentOf(text), columns(listLabel().FindString(text)))
	continues := func(line string) bool {
		return line != "" && indentOf(line) == indent && !listLabel().MatchString(line)
	}
	n := 1
	for ; n < len(lines) && continues(lines[n]); n++ {
		text += " " + lines[n][indent:]
	}
	if !slices.ContainsFunc(lines[:n], func(line string) bool { return columns(line) > width }) {
		return strings.Join(lines[:n], "\n"), lines[n:]
	}
	return wrapProse(text, indent, width), lines[n:]
}
