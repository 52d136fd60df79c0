package advice

import (
	"slices"
	"strings"

	"sheaf/internal/base/lazyregexp"
)

// These subcommands act on an existing gateway. All take -c, and the first group also takes --control.
var (
	controlCommands = []string{"drain", "peer", "port", "reload", "route", "set", "status"}
	configCommands  = []string{"bridge", "doctor", "down", "identity", "invite", "rotate-key", "up"}
)

var (
	// clause matches the part of a text within which a remark on the place applies to a command.
	clause = lazyregexp.New(`(?:\B'[^'\n]*'|[^;\n])+`)
	// otherHost matches a remark that a command is for another host.
	otherHost = lazyregexp.New(`(?i)\b(?:(?:on|at) (?:the|that|each|its) (?:hub|site|peer|gateway|copy)s?\b|run on |the site's |unless the hub )|" there\b|\bthere[:,]`)
	// suggestion matches a command in quotes, or one that ends its clause. If words follow the quotes, the command is
	// only mentioned.
	suggestion = lazyregexp.New(`"((?:sudo )?sheaf [^"]+)"(?: printed| command)?|: ((?:sudo )?sheaf .+)`)
)

// Adapt completes the commands in a piece of advice, whose author does not know how the user runs sheaf. A command
// must be in double quotes, or follow a colon. It is for this host unless its clause names another one.
func (s Shell) Adapt(advice string) string {
	if s.Sudo == SudoNeedless {
		advice = strings.ReplaceAll(advice, "sudo sheaf ", "sheaf ")
	}
	return clause().ReplaceAllStringFunc(advice, func(text string) string {
		if otherHost().MatchString(text) {
			return text
		}
		return suggestion().ReplaceAllStringFunc(text, s.adaptSuggestion)
	})
}

func (s Shell) adaptSuggestion(text string) string {
	match := suggestion().FindStringSubmatch(text)
	quoted, final := match[1], match[2]
	words := strings.Fields(strings.TrimPrefix(quoted+final, "sudo "))
	actsOnGateway := len(words) > 1 && slices.Contains(slices.Concat(controlCommands, configCommands), words[1]) || slices.Contains(words, "--refresh")
	if !actsOnGateway || quoted != "" && !strings.HasSuffix(text, `"`) {
		return text
	}
	return strings.Replace(text, quoted+final, s.Command(quoted+final), 1)
}

// Command completes a command line of sheaf for this host, unless the line selects a gateway itself.
func (s Shell) Command(line string) string {
	words := strings.Fields(line)
	if slices.Contains(words, "-c") || slices.Contains(words, "--control") {
		return line
	}
	s.Controlled = controlCommands
	return s.Here(line)
}
