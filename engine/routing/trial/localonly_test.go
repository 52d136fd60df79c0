package trial

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestServerThatClosesHasNotAdmittedItsClient(t *testing.T) {
	for name, c := range map[string]struct {
		greeting   int
		closeAfter time.Duration
		want       bool
	}{
		"a silent server":                {0, time.Minute, true},
		"a server that speaks first":     {100, time.Minute, true},
		"a proxy with a list":            {0, 0, false},
		"a refusal with a reason":        {100, remoteCloseTime - 1, false},
		"a server that closes later":     {100, remoteCloseTime + 1, true},
		"the longest refusal":            {maxGreeting - 1, 0, false},
		"a server that sends a download": {maxGreeting, 0, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			client, server := net.Pipe()
			go func() {
				defer server.Close()
				_, _ = server.Write(make([]byte, c.greeting))
				_ = server.SetDeadline(time.Now().Add(c.closeAfter))
				_, _ = io.Copy(io.Discard, server)
			}()
			if got := staysOpen(client, remoteCloseTime); got != c.want {
				t.Errorf("%s: the connection stays open: %t, want %t", name, got, c.want)
			}
		})
	}
}
