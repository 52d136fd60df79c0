package parsers

// A certainty says how far a Stream can trust the message boundaries that its scanner finds. A scanner that has lost
// its position can take a piece of a login for a message, with the password as its topic.
type certainty uint8

const (
	// unproven means that the scanner may have begun inside a message. The next message decides.
	unproven certainty = iota
	// suspect means that this message may be the end of a login.
	suspect
	// lostTrack means that the scanner has to search for a message, so the rest of the segment consists of guesses.
	lostTrack
	certain
)

// maxFalseMessage is the size of the longest message whose length is the last character of a user name.
const maxFalseMessage = 2 + 127

// MayEndLogin reports whether the first of a segment's remaining spans may be the end of a login, with the password as
// its topic. Such a message has no body. If the client has sent more, those bytes become the body, and the message
// rarely ends where they do. If it does, nothing tells it from a real message.
func MayEndLogin(spans []Span) bool {
	sp := &spans[0]
	if len(sp.Event) == 0 {
		return false
	}

	endsTooLate := sp.isUnfinished && sp.Len-sp.Lead < maxFalseMessage
	endsTooEarly := len(spans) > 1 && spans[1].Protocol == Opaque
	return sp.EndsWithTopic() || endsTooLate || endsTooEarly
}

// judge sets Span.Guessed in the spans that a scanner has found in the next segment. There is at least one.
func (c *certainty) judge(spans []Span) {
	isSearching := false
	for i := range spans {
		sp := &spans[i]
		isSearching = sp.Protocol == Opaque || sp.Guessed
		switch {
		case isSearching:
			*c = lostTrack
		case *c == certain:
			continue
		case *c == lostTrack, !sp.Front.Identifies(sp.At):
		case *c == unproven && MayEndLogin(spans[i:]):
			*c = suspect
		default:
			*c = certain
		}
		sp.Guessed = *c == lostTrack || *c == suspect
	}

	if *c == lostTrack && !isSearching && spans[len(spans)-1].Front != FrontCut {
		*c = unproven
	}
}

// skip takes a segment of n bytes that no scanner has seen, and appends its span.
func (c *certainty) skip(dst []Span, n int) []Span {
	if *c != lostTrack {
		*c = unproven
	}

	dst = append(dst, OpaqueSpan(n))
	dst[len(dst)-1].Guessed = *c == lostTrack
	return dst
}
