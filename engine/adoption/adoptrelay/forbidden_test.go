//go:build !slim

package adoptrelay

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"testing"
)

func TestRefusedUpgradeIsTheReasonForStayingEncrypted(t *testing.T) {
	r, own := newSiteRig(t)
	serving := &tls.Config{Certificates: []tls.Certificate{own}, SessionTicketsDisabled: true}
	r.change(func() {
		r.serve = func(c net.Conn) {
			secured := tls.Server(c, serving)
			if _, err := http.ReadRequest(bufio.NewReader(secured)); err == nil {
				_, _ = io.WriteString(secured, "HTTP/1.1 403 Forbidden\r\nServer: a proxy\r\nContent-Length: 0\r\n\r\n")
				_, _ = io.Copy(io.Discard, secured)
			}
		}
	})

	for range 3 { // The third attempt stays encrypted.
		near, _, _, done := r.dialSite()
		secured := tls.Client(near, r.client())
		_, _ = io.WriteString(secured, "GET / HTTP/1.1\r\nHost: broker\r\nUpgrade: websocket\r\n\r\n")
		response, err := http.ReadResponse(bufio.NewReader(secured), nil)
		if err != nil || response.StatusCode != http.StatusForbidden {
			t.Fatalf("the response is %v with the error %v, want the status 403", response, err)
		}
		secured.Close()
		<-done
	}
	r.wantWays("")

	r.listen(serving)
	r.wantEnd("after the refusals", r.client(), "encrypted")
	r.wantReason("WebSocket upgrade with HTTP 403")
}
