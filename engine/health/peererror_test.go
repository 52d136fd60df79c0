package health

import (
	"fmt"
	"io"
	"testing"

	"sheaf/tunnel"
)

func TestTextLeavesOutThePeer(t *testing.T) {
	failed := &tunnel.PeerError{Peer: "plant", Op: "read", Err: io.EOF}
	for want, err := range map[string]error{
		"EOF":                      io.EOF,
		"read: EOF":                failed,
		"hello: read: EOF (twice)": fmt.Errorf("hello: %w (twice)", failed),
	} {
		if got := PeerErrorText(err); got != want {
			t.Errorf("for %q, got %q, want %q", err, got, want)
		}
	}
}
