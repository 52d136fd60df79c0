package seal

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/parsers"
	"sheaf/parsers/parsertest"
	"sheaf/pcap/pcaptest"
)

// TestRecordsOfBrokers checks that every encrypted record in captures of real brokers can be decrypted with the
// capture's key log and re-encrypted to the same bytes.
func TestRecordsOfBrokers(t *testing.T) {
	pcaptest.Others(t)
	for _, file := range pcaptest.Present(t, "tls/*") {
		t.Run(filepath.Base(file), func(t *testing.T) {
			if seen := reopen(t, file); seen.protected < 1000 {
				t.Errorf("%d records, want more than 1000", seen.protected)
			}
		})
	}
}

// TestRecordsOfRecorded decrypts and re-encrypts the records in the repository's captures, which include resumed
// sessions, key updates and retransmissions.
func TestRecordsOfRecorded(t *testing.T) {
	updated := false
	for _, file := range pcaptest.Recorded(t) {
		if filepath.Ext(strings.TrimSuffix(file, ".gz")) != ".pcapng" {
			continue // Only pcapng files hold key logs.
		}
		t.Run(filepath.Base(file), func(t *testing.T) {
			seen := reopen(t, file)
			if seen.protected < 50 {
				t.Errorf("%d records, want more than 50", seen.protected)
			}
			updated = updated || seen.updates > 0
		})
	}
	if !updated {
		t.Error("no keys were updated in any capture")
	}
}

// reopen decrypts and re-encrypts all records of a capture.
func reopen(t *testing.T, file string) (seen reopened) {
	t.Helper()
	segments, keyLog := parsertest.Segments(t, file), string(pcaptest.Load(t, file).KeyLog)
	streams, order := assemble(segments)
	suite := Suite(0)
	for _, key := range order {
		up, down := streams[key], streams[key.Reverse()]
		if !beginsHello(up, 1) || !beginsHello(down, 2) {
			continue // Each connection is handled under its client's flow.
		}
		ups, downs := streamKeys(t, up, down, keyLog)
		suite = ups[0].Suite()
		for _, direction := range []reopened{checkStream(t, up, ups), checkStream(t, down, downs)} {
			seen.protected += direction.protected
			seen.updates += direction.updates
		}
	}
	t.Logf("%d records, %d of them update keys, %s", seen.protected, seen.updates, suite)
	return seen
}

// assemble returns the bytes of each flow, from its first handshake record up to the first gap. It skips the line
// that NATS sends before TLS.
func assemble(segments []parsers.Segment) (streams map[parsers.FlowKey][]byte, order []parsers.FlowKey) {
	streams = map[parsers.FlowKey][]byte{}
	next := map[parsers.FlowKey]uint32{}
	for _, seg := range parsertest.Reassemble(segments) {
		const syn = 2
		if seg.Flags&syn != 0 {
			order, next[seg.Key] = append(order, seg.Key), seg.Seq+1
			continue
		}
		payload := seg.Payload()
		seen := int(int32(next[seg.Key] - seg.Seq))
		if seen < 0 || seen >= len(payload) {
			continue
		}
		streams[seg.Key] = append(streams[seg.Key], payload[seen:]...)
		next[seg.Key] += uint32(len(payload) - seen)
	}
	for key, stream := range streams {
		streams[key] = stream[max(0, bytes.Index(stream, []byte{22, 3})):]
	}
	return streams, order
}

func beginsHello(stream []byte, typ byte) bool {
	return len(stream) > HeadLen && stream[0] == 22 && stream[HeadLen] == typ
}
