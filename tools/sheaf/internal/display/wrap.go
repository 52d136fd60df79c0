package display

import "strings"

// Wrap breaks the lines of a text that are wider than width, at spaces. The further parts of an indented line are
// indented more. A line that begins with "sudo" is a command, so its parts end in a backslash and can be pasted. A word
// that is too wide stays whole.
func Wrap(text string, width int) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		words := strings.TrimLeft(line, " ")
		indent, mark := strings.Repeat(" ", 2*(len(line)-len(words))), ""
		if strings.HasPrefix(words, "sudo ") {
			mark = ` \`
		}
		for columns(strings.TrimSuffix(line, "\n")) > width {
			at := breakPoint(line, width-len(mark))
			if at < 0 {
				break
			}
			b.WriteString(strings.TrimRight(line[:at], " ") + mark + "\n")
			line = indent + strings.TrimLeft(line[at:], " ")
		}
		b.WriteString(line)
	}
	return b.String()
}

// breakPoint returns the index of the space after the last word that fits, or else after the first word. It returns
// -1 if the line has only one word.
func breakPoint(line string, width int) int {
	start := len(line) - len(strings.TrimLeft(line, " "))
	if at := strings.LastIndexByte(prefix(line, width+1), ' '); at > start {
		return at
	}
	if at := strings.IndexByte(strings.TrimRight(line[start:], " \n"), ' '); at >= 0 {
		return start + at
	}
	return -1
}
