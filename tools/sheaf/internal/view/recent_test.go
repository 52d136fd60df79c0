package view

import (
	"strings"
	"testing"

	"sheaf/engine/status"
	"sheaf/internal/base/recent"
)

// troubledStatus returns the text of a status in which every counter behind a warning or a hint has grown at some time.
func troubledStatus(growth recent.Counts) string {
	lane := status.Lane{
		TLS: status.TLS{Suites: map[string]uint64{"RC4": 1}},
		Events: []status.Event{
			{Protocol: "opaque", BytesIn: MinOpaqueBytes},
			{Protocol: "tls", Encrypted: true, Message: "application_data", BytesIn: MinOpaqueBytes},
		},
	}
	peer := status.Peer{Throttled: 1, Memory: status.PeerMemory{Ended: 1}, Lanes: []status.Lane{lane}, Recent: growth}
	s := &status.Gateway{
		Losses: status.DeviceLosses{Malformed: 1, Unsplit: 1, Untaken: 1},
		Guests: &status.Guests{Spoofed: 1},
		Peers:  []status.Peer{peer},
		Recent: growth,
	}

	var b strings.Builder
	WriteStatus(&b, s, nil, &Options{Top: 10})
	return b.String()
}

func TestWarningsAndHintsFollowTheGrowth(t *testing.T) {
	texts := map[string]string{
		recent.Malformed:         "malformed",
		recent.Unsplit:           "could not be segmented",
		recent.Untaken:           "rejected by the kernel",
		recent.Spoofed:           "a guest's address",
		recent.Throttled:         "throttled",
		recent.EndedEpochs:       "ended by the memory limit",
		recent.UnsupportedSuites: "cipher suites",
		recent.OpaqueBytes:       "50% of the sent traffic uses an unknown protocol",
		recent.CiphertextBytes:   "50% of the traffic is encrypted",
	}
	for counter, text := range texts {
		if got := troubledStatus(nil); !strings.Contains(got, text) {
			t.Errorf("without any recent counts, the status lacks %q:\n%s", text, got)
		}

		growth := recent.Counts{recent.MessageBytes: 2}
		for other := range texts {
			growth[other] = 0
		}
		growth[counter] = 1
		got := troubledStatus(growth)
		if strings.Count(got, "warning:")+strings.Count(got, "hint:") != 1 || !strings.Contains(got, text) {
			t.Errorf("want only %q:\n%s", text, got)
		}
	}
}

func TestNoHintWhileAllRecordsAreDecrypted(t *testing.T) {
	for encrypted, want := range map[uint64]bool{0: false, 1: true} {
		got := troubledStatus(recent.Counts{recent.DecryptedRecords: 1, recent.EncryptedRecords: encrypted})
		if strings.Contains(got, "traffic is encrypted") != want {
			t.Errorf("with %d encrypted records:\n%s", encrypted, got)
		}
	}
}

func TestUnknownProtocolNeedsMoreThanAFewBytes(t *testing.T) {
	const plenty = 100 * MinOpaqueBytes
	for name, c := range map[string]struct {
		known, opaque, recentOpaque uint64
		want                        bool
	}{
		"a stray reply":              {plenty, 2 * MinOpaqueBytes, 102, false},
		"just too little of late":    {plenty, 2 * MinOpaqueBytes, MinOpaqueBytes - 1, false},
		"a new protocol":             {plenty, MinOpaqueBytes, MinOpaqueBytes, true},
		"a quiet site":               {0, MinOpaqueBytes, 102, true},
		"a quiet site that is young": {0, MinOpaqueBytes - 1, 102, false},
	} {
		events := []status.Event{{Protocol: "mqtt", BytesIn: c.known}, {Protocol: "opaque", BytesIn: c.opaque}}
		growth := recent.Counts{recent.OpaqueBytes: c.recentOpaque, recent.MessageBytes: c.recentOpaque}

		var b strings.Builder
		writeOpaque(&b, events, growth, &Options{})
		if got := b.String(); strings.Contains(got, "unknown protocol") != c.want {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
