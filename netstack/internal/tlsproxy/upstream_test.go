package tlsproxy

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/netstack/internal/relay"
)

func TestUpstreamHandshakeTimesOut(t *testing.T) {
	outcome := make(chan error, 1)
	client := &tls.Config{ServerName: "managed.test"}
	u := &Upstream{TLS: func(UpstreamClient) (*tls.Config, error) { return client, nil }, Report: func(err error) { outcome <- err }}
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		silent, _ := net.Pipe()
		Establish(ctx, u, relay.NewSocket(silent), UpstreamClient{})
	})
	if err := <-outcome; !errors.Is(err, context.DeadlineExceeded) {
		t.Error(err)
	}
}
