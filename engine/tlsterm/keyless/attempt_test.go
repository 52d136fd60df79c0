package keyless

import (
	"encoding/binary"
	"slices"
	"testing"
)

// withRecordSizeLimit adds that extension (RFC 8449) to [clientHello], whose extensions end its only record.
func withRecordSizeLimit(hello []byte, limit uint16) []byte {
	const recordLength, messageLength, sessionID = 3, 7, 43 // These are offsets.
	extension := binary.BigEndian.AppendUint16([]byte("\x00\x1c\x00\x02"), limit)
	suites := sessionID + 1 + int(hello[sessionID])
	compression := suites + 2 + int(binary.BigEndian.Uint16(hello[suites:]))
	extensionsLength := compression + 1 + int(hello[compression])
	hello = slices.Concat(hello, extension)
	for _, at := range []int{recordLength, messageLength, extensionsLength} {
		binary.BigEndian.PutUint16(hello[at:], binary.BigEndian.Uint16(hello[at:])+uint16(len(extension)))
	}
	return hello
}

// crypto/tls sends the chain in one record, so a device with a smaller buffer must get the broker's own handshake.
func TestSiteAnswersOnlyIfTheChainFitsTheDevicesRecords(t *testing.T) {
	const overhead = 8 + 5 + 1 // These bytes are the message's header, the certificate's header and the content type.
	for missing, wantQuestions := range map[int]int{0: 1, 1: 0} {
		r := newRig(t)
		hello := withRecordSizeLimit(clientHello(), uint16(len(r.own.Certificate[0])+overhead-missing))
		c, hub := r.connect()
		hub.Answer([]byte{byte(Declined)})
		_ = c.Send(hello)
		if got, questions := hub.Received(); got != string(hello) || questions != wantQuestions {
			t.Errorf("with %d bytes too few, %d of %d bytes pass after %d questions, want %d", missing, len(got), len(hello), questions, wantQuestions)
		}
		wantSilence(t, c)
	}
}
