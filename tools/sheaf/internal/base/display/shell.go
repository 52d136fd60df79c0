package display

import "sheaf/internal/base/usertext"

// ShellQuote returns s as one word of a POSIX shell command. It adds quotes only if they are needed.
func ShellQuote(s string) string { return usertext.ShellQuote(s) }
