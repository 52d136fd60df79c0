//go:build !slim

package replay

// sentenceWidth is the width at which advice is wrapped.
const sentenceWidth = 96

// incompressible is the part of its size above which a body counts as random. Base64 of random bytes keeps 75%.
const incompressible = 0.7

// Each remedy names the largest part of a topic's cost, and one way to reduce it.
const (
	sendPlainBodies = "The body is the largest part, and it hardly compresses. If the sender compresses or encrypts it, " +
		"turn that off, so that sheaf can predict it from earlier messages."
	sendFewerChanges = "The body is the largest part. It costs what changes between messages, " +
		"so leave out the digits and the random identifiers that no receiver needs."
	keepHeadersConstant = "The headers are the largest part, mostly those of the messages. " +
		"Keep values that change, such as identifiers and times, out of the topic and the properties."
	useSplitMode = "The headers are the largest part, mostly those of TCP/IP. " +
		"Turn on split mode, in which they do not cross the link. \"sheaf replay --split\" predicts the saving."
	sendFewerDatagrams = "The headers are the largest part, mostly those of UDP/IP. " +
		"Put several readings into each message, so that they share its headers."
	sendFewerKeepalives = "Link packets are the largest part, mostly the keepalives of the idle link. " +
		"Check the link less often, with a longer keepalive or, in split mode, a longer split.heartbeat."
	lengthenWindow = "Link packets are the largest part. Lengthen the window beyond the time between messages, " +
		"so that more of them share a packet. Try it with --window."
)

// remedy returns the advice that fits the largest part.
func (p *parts) remedy() string {
	switch largest := max(p.body, p.headers(), p.link); {
	case largest == p.body && p.body > incompressible*p.rawBody:
		return sendPlainBodies
	case largest == p.body:
		return sendFewerChanges
	case largest == p.link && p.keepalives > p.link/2:
		return sendFewerKeepalives
	case largest == p.link:
		return lengthenWindow
	case p.messageHeaders > p.tcpHeaders+p.udpHeaders:
		return keepHeadersConstant
	case p.udpHeaders > p.tcpHeaders:
		return sendFewerDatagrams
	}
	return useSplitMode
}
