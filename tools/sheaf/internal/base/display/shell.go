package display

import "sheaf/internal/base/usertext"

// ShellQuote returns s as one word of a command for this system's shell. It adds quotes only if they are needed.
func ShellQuote(s string) string { return usertext.ShellQuote(s) }
