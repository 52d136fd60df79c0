package coap

import "sheaf/parsers"

// The evidence for CoAP is each known option that is allowed in the message and has a valid length, plus the
// printable bytes in text options. Random bytes almost never reach strongWeight. Nor does ordinary text, whose
// characters parse as options that do not end with the datagram.
const (
	optionWeight = 3
	maxText      = 8 // the most bytes of text that add weight
	minText      = 3
	strongWeight = 9
)

// Probe rates how well a datagram fits CoAP; see parsers.Protocol.
func Probe(datagram []byte) parsers.Confidence {
	var hdr header
	if parseHeader(datagram, &hdr) != ok || hdr.name == Request || hdr.name == Success {
		return parsers.None // These codes are unassigned in CoAP, but other protocols produce them.
	}
	if weigh(datagram, &hdr) < strongWeight || printable(datagram[:hdr.body]) {
		return parsers.Weak
	}
	return parsers.Strong
}

// weigh returns the total evidence that a message is CoAP, or 0 if an option is implausible or there is too little
// text.
func weigh(b []byte, hdr *header) (weight int) {
	where := uint8(inResponse)
	if hdr.request() {
		where = inRequest
	}
	text := 0
	before := 0
	for o := (options{at: hdr.options}); o.next(b); before = o.number {
		if o.number >= len(knownOptions) {
			return 0
		}
		k := &knownOptions[o.number]
		if k.where&where == 0 || o.value.len < k.min || o.value.len > k.max || (o.number == before && !k.repeatable) {
			return 0
		}
		weight += optionWeight
		if k.text {
			if !printable(o.value.of(b)) {
				return 0
			}
			text += o.value.len
		}
	}
	if text < minText {
		return 0
	}
	return weight + min(text, maxText)
}

// printable reports whether b is printable ASCII.
func printable(b []byte) bool {
	for _, c := range b {
		if c < ' ' || c >= 0x7f {
			return false
		}
	}
	return true
}
