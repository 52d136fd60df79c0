package usertext

import (
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"sheaf/internal/base/system"
	"sheaf/internal/base/system/systemtest"
)

var cmdWords = map[string]string{
	``:                     `""`,
	`C:\hub\sheaf.toml`:    `C:\hub\sheaf.toml`,
	`adopt+=10.0.0.1:1883`: `adopt+=10.0.0.1:1883`,
	`C:\Users\Ann O'Neil`:  `"C:\Users\Ann O'Neil"`,
	`C:\my hub\`:           `"C:\my hub\\"`,
	`a,b`:                  `"a,b"`,
	`@a`:                   `"@a"`,
	`R&D (2)^|<>;`:         `"R&D (2)^|<>;"`,
	"a\r\nb":               "\"a\ufffd\ufffdb\"",
	`%OS%`:                 `^"^%^O^S^%^"`,
	`$(a)`:                 `^"^$^(^a^)^"`,
	"`a":                   "^\"^`^a^\"",
	`”;a`:                  `^"^”^;^a^"`,
	`\"&a`:                 `^"^\^\^\^"^&^a^"`,
}

func TestShellQuoteOnWindows(t *testing.T) {
	systemtest.FakeWindows(t)
	for s, want := range cmdWords {
		if got := ShellQuote(s); got != want {
			t.Errorf("ShellQuote(%q) = %s, want %s", s, got, want)
		}
	}
}

func TestRequote(t *testing.T) {
	const command = `sheaf set 'reach-=10.0.0.1:1883' 'reach+=[::1]:1883' --local`
	if got := Requote(command); !system.IsWindows && got != command {
		t.Errorf("on Unix, the command is %s, want it unchanged", got)
	}

	systemtest.FakeWindows(t)
	if got, want := Requote(command), `sheaf set reach-=10.0.0.1:1883 "reach+=[::1]:1883" --local`; got != want {
		t.Errorf("on Windows, the command is %s, want %s", got, want)
	}
}

func FuzzQuoteForCmd(f *testing.F) {
	for s := range cmdWords {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		if !utf8.ValidString(s) || strings.ContainsFunc(s, unicode.IsControl) {
			return
		}
		word := quoteForCmd(s)
		if got := argumentIn(t, passedByCmd(t, word)); got != s {
			t.Errorf("the program gets %q from %s, want %q", got, word, s)
		}
	})
}

// passedByCmd returns what cmd.exe makes of a word, and fails if cmd.exe would act on a part of it.
func passedByCmd(t *testing.T, word string) string {
	var passed []byte
	isQuoted := false
	for i := 0; i < len(word); i++ {
		switch c := word[i]; {
		case c == '^' && !isQuoted:
			i++
		case c == '"':
			isQuoted = !isQuoted
		case c == '%', !isQuoted && strings.IndexByte("&|<>()", c) >= 0:
			t.Fatalf("cmd.exe acts on %c in %s", c, word)
		}
		passed = append(passed, word[i])
	}
	if isQuoted {
		t.Fatalf("%s leaves a quote open", word)
	}
	return string(passed)
}

// argumentIn reads a word as CommandLineToArgvW does, and fails unless it is one argument.
func argumentIn(t *testing.T, word string) (argument string) {
	isQuoted := false
	for rest := word; rest != ""; {
		after := strings.TrimLeft(rest, `\`)
		backslashes := len(rest) - len(after)
		switch {
		case !strings.HasPrefix(after, `"`):
			if rest[0] == ' ' && !isQuoted {
				t.Fatalf("%s is more than one argument", word)
			}
			argument += rest[:1]
			rest = rest[1:]
			continue
		case backslashes%2 == 1:
			argument += rest[:backslashes/2] + `"`
		default:
			argument += rest[:backslashes/2]
			isQuoted = !isQuoted
		}
		rest = after[1:]
	}
	if isQuoted {
		t.Fatalf("%s takes the next argument with it", word)
	}
	return argument
}
