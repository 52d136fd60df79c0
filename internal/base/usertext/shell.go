package usertext

import (
	"strings"
	"unicode"

	"sheaf/internal/base/system"
)

const safeInAnyShell = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-./:=+"

// ShellQuote returns s as one word of a command for a POSIX shell, or on Windows for cmd.exe. It adds quotes only if
// they are needed.
func ShellQuote(s string) string {
	if s != "" && strings.Trim(s, system.Choose(safeInAnyShell+",@", safeInAnyShell+`\`)) == "" {
		return s
	}
	if system.IsWindows {
		return quoteForCmd(s)
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// Requote translates the single quotes in a command that is written for a POSIX shell, if this system has another
// shell. The command must have no other apostrophe, so users' text needs [ShellQuote] instead.
func Requote(command string) string {
	if !system.IsWindows {
		return command
	}
	parts := strings.Split(command, "'")
	for i := 1; i < len(parts); i += 2 {
		parts[i] = ShellQuote(parts[i])
	}
	return strings.Join(parts, "")
}

// quoteForCmd returns a word that cmd.exe passes on as s. In double quotes, the word means the same to PowerShell.
func quoteForCmd(s string) string {
	// Inside double quotes, cmd.exe acts on the first two characters, and PowerShell on all but the first.
	const active = "%\"$`“”„"

	argument := quoteArgument(s)
	if !strings.ContainsAny(s, active) {
		return argument
	}

	// No form of such a word is right for both shells. A caret before every character is right for cmd.exe, and
	// leaves PowerShell no name of a variable or a command.
	var escaped strings.Builder
	for _, r := range argument {
		escaped.WriteByte('^')
		escaped.WriteRune(r)
	}
	return escaped.String()
}

// quoteArgument quotes s for CommandLineToArgvW, by whose rules a Windows program splits its command line.
func quoteArgument(s string) string {
	var quoted strings.Builder
	quoted.WriteByte('"')
	backslashes := 0 // These count double only before a quote.
	for _, r := range s {
		switch {
		case r == '"':
			quoted.WriteString(strings.Repeat(`\`, backslashes+1))
		case unicode.IsControl(r): // A line break would end the command, whatever quotes it has.
			r = unicode.ReplacementChar
		}
		quoted.WriteRune(r)

		backslashes++
		if r != '\\' {
			backslashes = 0
		}
	}
	return quoted.String() + strings.Repeat(`\`, backslashes) + `"`
}
