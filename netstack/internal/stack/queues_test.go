package stack

import (
	"errors"
	"strings"
	"testing"

	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

func TestEndpointFields(t *testing.T) {
	if err := errors.Join(errEndpointQueues, errEndpointSender); err != nil {
		t.Fatal(err)
	}
	if q := endpointQueues.of(new(tcp.Endpoint)); *q.window != 0 {
		t.Errorf("an endpoint without a sender has the window %d", *q.window)
	}
	for path, want := range map[string]string{"snd gone": "no field gone", "snd SndWnd": "instead of int", "snd SndWnd x": "not a struct"} {
		var f endpointField[int]
		if err := f.resolve(strings.Fields(path)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", path, err, want)
		}
	}
}
