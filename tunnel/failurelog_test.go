package tunnel

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"sheaf/internal/testbed/logtest"
)

func TestEachCauseIsLoggedOnce(t *testing.T) {
	var log logtest.Buffer
	j := failureLog{log: slog.New(slog.NewTextHandler(&log, nil)), peer: "b"}
	fail := func(via Carrier, format string, wantLines int) {
		t.Helper()
		for i := range 100 {
			j.failed("b:1", via, errors.New(strings.ReplaceAll(format, "#", fmt.Sprint(i))), true)
		}
		if got := log.Count("cannot reach peer"); got != wantLines {
			t.Fatalf("%d lines after %q, want %d:\n%s", got, format, wantLines, log.String())
		}
	}
	fail(QUIC, "no answer", 1)
	fail(TLS, "read tcp [::1]:#->[::2]:1: reset", 2)
	fail(viaDNS, "timeout", 3)
	fail(QUIC, "no answer", 3)
	if got := j.lastErr.Error(); j.attempts != 400 || !strings.Contains(got, "DNS: timeout\nquic: no answer\ntls: read") {
		t.Errorf("%d attempts, error %q", j.attempts, got)
	}
	j.up(TLS)
	fail(QUIC, "while connected", 3)
	j.down(ReasonLost)
	if got := j.lastErr.Error(); !strings.HasSuffix(got, ": disconnected: "+ReasonLost.Error()) {
		t.Errorf("error %q", got)
	}
	fail(QUIC, "no answer", 4)
	fail(QUIC, "cause #", 3+maxLoggedCauses)
}
