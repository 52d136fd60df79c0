package keylog

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"sheaf/parsers"
)

// In a script, "A:sh" logs the server handshake secret of handshake A. All handshakes share
// one random. want names the handshake that each of m, ch, sh, ct and st comes from.
func TestHandshakesAreNotMixed(t *testing.T) {
	labels := map[string]string{
		"m":  "CLIENT_RANDOM",
		"ch": "CLIENT_HANDSHAKE_TRAFFIC_SECRET", "sh": "SERVER_HANDSHAKE_TRAFFIC_SECRET",
		"ct": "CLIENT_TRAFFIC_SECRET_0", "st": "SERVER_TRAFFIC_SECRET_0",
	}
	for _, tt := range []struct{ name, script, want string }{
		{"both ends write one file", "A:sh A:sh A:st A:ch A:ct A:ch", "-AAAA"},
		{"replay afterwards", "A:sh A:st A:ch A:ct B:sh B:st B:ch", "-AAAA"},
		{"replay arrives first", "B:sh B:st B:ch A:sh A:st A:ch A:ct", "-BB-B"},
		{"interleaved", "B:sh A:sh A:st B:st", "--B--"},
		{"tail of a lost handshake", "A:ct B:sh B:st B:ch", "---A-"},
		{"ended before its last line", "A:sh A:st A:ch forget B:sh B:st B:ch A:ct", "-----"},
		{"ended after a conflict", "B:sh B:st B:ch B:ct A:sh forget C:sh A:ct", "-----"},
		{"TLS 1.2 twice", "A:m A:m B:m", "A----"},
		{"TLS 1.2, then 1.3", "A:m B:sh", "A----"},
		{"TLS 1.3, then 1.2", "A:sh B:m", "--A--"},
	} {
		s := NewStore(0)
		for step := range strings.FieldsSeq(tt.script) {
			if who, label, ok := strings.Cut(step, ":"); ok {
				fmt.Fprintf(s.Writer(), "%s %x %x\n", labels[label], *random(1), bytes.Repeat([]byte(who), masterLen))
			} else {
				s.Forget(random(1))
			}
		}
		got, k := "", s.Secrets(random(1))
		for _, secret := range [][]byte{k.Master, k.ClientHandshake, k.ServerHandshake, k.ClientTraffic, k.ServerTraffic} {
			got += string(append(secret, '-')[:1])
		}
		if n := s.Stats().Connections; got != tt.want || n != 1 {
			t.Errorf("%s: %s in %d entries, want %s in one", tt.name, got, n, tt.want)
		}
	}
}

func TestBind(t *testing.T) {
	s := NewStore(0)
	first, second := parsers.FlowKey{SrcPort: 1}, parsers.FlowKey{SrcPort: 2}
	if s.Bind(random(1), second) {
		t.Error("an entry that does not exist was bound")
	}
	s.Add([]byte(tls13(1)))
	for i, flow := range []parsers.FlowKey{first, second, first} {
		if got := s.Bind(random(1), flow); got != (flow == first) {
			t.Errorf("claim %d: %v", i, got)
		}
	}
}
