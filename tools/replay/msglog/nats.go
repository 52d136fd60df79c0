package msglog

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"sheaf/internal/base/lazyregexp"
)

var (
	// natsHeading matches the line before each message. The groups are the time that the old
	// program nats-sub puts first, the time of --timestamp or --delta-time, and the description.
	natsHeading = lazyregexp.New(
		`^([\d/:. ]+ )?\[#\d+\](?: @ (.*?))? (?:Received|Matched reply) ((?:on|JetStream message)\b.*)`)
	natsCounter   = lazyregexp.New(`^\S*\[#\d+\]`)
	natsSubject   = lazyregexp.New(`^on ("(?:[^"\\]|\\.)*")`)
	natsInline    = lazyregexp.New(`^on \[(\S+)\].*?: '(.*)'$`)
	natsJetStream = lazyregexp.New(`/ subject: (\S+)(?:.* / time: (.*))?`)
	natsLog       = lazyregexp.New(`^[\d/:. ]* ?(Subscribing (on|to) |Listening on \[|Disconnected due to|Reconnected \[)`)
	natsHeaders   = lazyregexp.New(`^([\w-]+: .*\n)+\n.`)
)

// natsFormat reads the output of "nats sub": a heading, optional headers, the payload, and
// blank lines.
type natsFormat struct {
	*text
	heading string // heading is the line that ended the previous message.
}

func detectNATS(t *text, lines []string) *natsFormat {
	if slices.ContainsFunc(lines, natsHeading().MatchString) {
		return &natsFormat{text: t}
	}
	return nil
}

// isHeading also accepts a damaged heading, which must not pass as part of a payload.
func isHeading(line string) bool {
	return strings.Contains(line, "[#") && (natsCounter().MatchString(line) || natsHeading().MatchString(line))
}

func (n *natsFormat) next() (*fields, error) {
	for n.heading == "" {
		line, err := n.startRecord()
		if err != nil {
			return nil, err
		} else if isHeading(line) {
			n.heading = line
		} else if !natsLog().MatchString(line) {
			n.notes.add("the lines before the first message were skipped")
		}
	}
	n.start = n.line - 1
	m := natsHeading().FindStringSubmatch(n.heading)
	if m == nil {
		return nil, fmt.Errorf("expected a heading of nats sub, not %.60q", n.heading)
	}
	body, err := n.body()
	if err != nil {
		return nil, err
	}
	subject := ""
	at := cmp.Or(m[2], m[1])
	if s := natsSubject().FindStringSubmatch(m[3]); s != nil {
		subject, _ = strconv.Unquote(s[1]) // An empty subject is reported later.
	} else if s := natsInline().FindStringSubmatch(m[3]); s != nil {
		subject = s[1]
		body = s[2] + "\n"
	} else if s := natsJetStream().FindStringSubmatch(m[3]); s != nil {
		// For a stored message, --delta-time prints its age instead of its time.
		subject = s[1]
		if !strings.Contains(at, ":") {
			at = s[2]
		}
	} else {
		return nil, fmt.Errorf("found no subject in %.60q; record with nats sub --timestamp", m[3])
	}
	if body == "" {
		return nil, errors.New("the message has no payload line; record without --subjects-only")
	}
	body = strings.TrimRight(body, "\n")
	if strings.Contains(body, "\n\n") && natsHeaders().MatchString(body) {
		n.notes.add("NATS headers were counted as part of the payload")
		body = strings.TrimSuffix(body, "\nnil body")
	} else if body == "nil body" {
		body = ""
	}
	f := &fields{untimed: "record with nats sub --timestamp", whole: body}
	f.set(column{role: roleTime}, at)
	f.set(column{role: roleTopic}, subject)
	f.set(column{role: rolePayload}, body)
	f.set(column{role: roleRetain}, "") // NATS has no retained messages.
	return f, nil
}

// body returns the lines up to the next heading, which it stores.
func (n *natsFormat) body() (string, error) {
	var b strings.Builder
	for n.heading = ""; ; {
		line, err := n.readLine()
		switch {
		case err == io.EOF:
			return b.String(), nil
		case err != nil:
			return "", err
		case isHeading(line):
			n.heading = line
			return b.String(), nil
		case b.Len()+len(line) > maxRecord:
			return "", errTooLong
		case !strings.HasSuffix(b.String(), "\n\n") || !natsLog().MatchString(line):
			b.WriteString(line + "\n")
		}
	}
}
