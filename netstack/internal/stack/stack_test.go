//go:build bubble

package stack

import (
	"testing"
	"time"

	"sheaf/internal/testbed/bubble"
)

// Nagle's algorithm holds the second part of a request until the first is acknowledged.
func TestRequestInTwoPartsWaitsForNoDelayedACK(t *testing.T) {
	const requests = 100 // TCP delays no ACK at the start of a connection.
	bubble.Test(t, func(t *testing.T) {
		client, server := newPair(t).connect(t, 1)
		defer client.Close()
		defer server.Close()
		client.(*conn).ep.SocketOptions().SetDelayOption(true)

		began := time.Now()
		for range requests {
			for _, part := range []string{"head", "body"} {
				if err := client.Send([]byte(part)); err != nil {
					t.Fatal(err)
				}
			}
			if got := drain(server, 8); got != 8 {
				t.Fatalf("the server has received %d bytes of a request, want 8", got)
			}
			sendByte(t, server, client)
		}

		if waited := time.Since(began); waited != 0 {
			t.Errorf("%d requests have waited for %v, want no wait", requests, waited)
		}
	})
}
