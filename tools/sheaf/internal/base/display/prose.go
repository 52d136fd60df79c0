package display

import (
	"io"
	"strings"

	"sheaf/internal/base/lazyregexp"
)

// A suggested command is recognised by its first words, because it has no sudo if the host or the gateway needs none.
const (
	subcommands = `bridge|bugreport|completion|demo|doctor|down|drain|help|identity|init|inspect|invite|join|keygen|` +
		`man|peer|ping|port|reload|replay|rotate|route|set|status|up|version`
	programs = `sudo|apk|apt-get|chgrp|chmod|chown|cp|docker|echo|ethtool|firewall-cmd|ip|ip6?tables[\w-]*|` +
		`journalctl|logread|mkdir|modprobe|mosquitto_\w+|mv|netstat|nft|nmcli|openssl|opkg|ping|printf|rm|sed|setcap|setfacl|` +
		`ss|ssh|sysctl|systemctl|timedatectl|uci|ufw|w32tm|/etc/init\.d/\S+`
	commandStart = `(?:sheaf (?:` + subcommands + `)\b|(?:` + programs + `) )`
)

// These patterns match the parts of a sentence that have spaces, but must stay on one line.
const (
	quotedCommand = `"` + commandStart + `(?:'[^']*'| "[^"]*"|[^"])*"|'` + commandStart + `[^']*'|` + "`[^`]*`"
	// quotedOption matches flags, or a line of mosquitto's configuration.
	quotedOption = `"(?:--?\w|[a-z]+_|(?:connection|listener|persistence) )[^"]*"`
	setting      = `\w = (?:\[(?:"[^"]*"|[^]…])*\]|\{[^}]*\}|"(?:\\.|[^"\\])*"|'[^']*'|[^ ])`
)

var (
	// finalCommand matches a command that ends its line. One group has the command with the spaces before it.
	finalCommand = lazyregexp.New(
		`(^ *` + commandStart + `.*)|:( +` + commandStart + `.*)|\b(?:run(?: t?here)?|restart mosquitto):( .*)`)
	// wholeWord matches a word of a sentence with the spaces before it, and with those that end a question.
	wholeWord = lazyregexp.New(` *(?:` + quotedCommand + `|` + quotedOption + `|` + setting + `|[^ ])+(?: +$)?`)
	// proseLabel matches what precedes the column in which the text of an indented line continues.
	proseLabel = lazyregexp.New(`^ +(?:(?:warning|fix|hint): |\S.{0,20}?  +)`)
)

// Hang returns a label and a line of text, which continues in its column if it exceeds a positive width. Unlike [Wrap],
// it never breaks a command or a setting, so the user copies the same line from a terminal as from a pipe.
func Hang(label, text string, width int) string { return hang(label, text, columns(label), width) }

// LineBreak returns what joins two halves of a sentence. That is a space on a terminal, where the sentence is wrapped
// later, and otherwise a new line with the given indentation.
func LineBreak(w io.Writer, indent string) string {
	if Width(w) > 0 {
		return " "
	}
	return "\n" + indent
}

// FitProse is like [Hang] for each line of a text. An indented line without a label continues further to the right.
func FitProse(text string, width int) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		label := proseLabel().FindString(line)
		switch sentence, _ := cutCommand(line); {
		case sentence == "":
		case label != "":
			lines[i] = Hang(label, line[len(label):], width)
		case indentOf(line) > 0:
			lines[i] = hang("", line, indentOf(line)+len(columnGap), width)
		default:
			lines[i] = Hang("", line, width)
		}
	}
	return strings.Join(lines, "\n")
}

// fitUnindented is like [FitProse], but leaves indented lines as they are.
func fitUnindented(text string, width int) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if line == strings.TrimLeft(line, " \t") {
			lines[i] = Hang("", line, width)
		}
	}
	return strings.Join(lines, "\n")
}

func hang(label, text string, indent, width int) string {
	if width <= 0 || columns(label+text) <= width {
		return label + text
	}
	sentence, command := cutCommand(text)
	words := wholeWord().FindAllString(sentence, -1)
	if len(words) == 0 {
		return label + text
	}

	words[0] = label + words[0]
	lines := strings.Split(fill(label+sentence, words, "", indent, width), "\n")
	if last := len(lines) - 1; command == "" || columns(lines[last]+command) <= width {
		lines[last] += command
	} else {
		lines = append(lines, strings.Repeat(" ", max(indent, len(columnGap)))+strings.TrimLeft(command, " "))
	}

	for i := 1; i < len(lines); i++ {
		lines[i] = outdent(lines[i], width)
	}
	return strings.Join(lines, "\n")
}

// outdent moves a line that cannot be broken to the left, if it then fits the width.
func outdent(line string, width int) string {
	if excess := columns(line) - width; excess > 0 && excess <= indentOf(line) {
		return line[excess:]
	}
	return line
}

// cutCommand divides a line before the command with which it ends, if there is one.
func cutCommand(line string) (sentence, command string) {
	if groups := finalCommand().FindStringSubmatch(line); groups != nil {
		command = strings.Join(groups[1:], "")
	}
	return strings.TrimSuffix(line, command), command
}
