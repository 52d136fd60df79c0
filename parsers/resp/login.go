package resp

import (
	"bytes"

	"sheaf/parsers"
)

// readLogin implements [parsers.Logins.Read] for "AUTH [user] password" and "HELLO 3 [AUTH user password]".
func readLogin(l *parsers.Login) parsers.Outcome {
	var hdr header
	bad := parseHeader(l.Bytes, unknown, &hdr)
	switch {
	case bad == short && (hdr.inline || l.Bytes[0] == '*'):
		return parsers.NeedMore
	case bad != ok, hdr.name != AUTH && hdr.name != HELLO:
		return parsers.Invalid
	case hdr.inline:
		hideInline(l)
	case !hideArguments(l, hdr.name):
		return parsers.Invalid
	}
	return l.End(l.At)
}

// hideInline hides all that follows the word AUTH in an inline command.
func hideInline(l *parsers.Login) {
	const word = "AUTH"
	line := l.Line()
	for at := 0; at+len(word) < len(line); at++ {
		if parsers.IsOneOf(line[at:at+len(word)], word) {
			l.HideValue(0, line, bytes.TrimLeft(line[at+len(word):], " \t"))
			return
		}
	}
}

// hideArguments reads an array of bulk strings, and reports whether it is valid so far.
func hideArguments(l *parsers.Login, name Name) bool {
	count, isValid := lengthLine(l, "*")
	password := -1 // This is the index of the password among the strings.
	if name == AUTH {
		password = min(count-1, 2)
	}

	for i := 0; i < count && isValid && !l.IsCut(); i++ {
		var n int
		n, isValid = lengthLine(l, "$")
		if i == password {
			l.Hide(l.At, l.At+n)
		}

		word := l.Take(n)
		if i > 0 && i == password-1 {
			l.User = word
		} else if password < 0 && parsers.IsOneOf(word, "AUTH") {
			password = i + 2
		}
		l.Take(len("\r\n"))
	}
	return isValid
}

// lengthLine reads a line with a type and a number. One that has not ended is valid, and gives 0.
func lengthLine(l *parsers.Login, kind string) (n int, isValid bool) {
	digits, hasKind := bytes.CutPrefix(l.Line(), []byte(kind))
	if l.IsCut() {
		return 0, true
	}
	n, isNumber := parsers.Decimal(digits)
	return n, hasKind && isNumber
}
