//go:build linux

package e2e

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/deployment"
	"sheaf/e2e/internal/lab/userhost"
	"sheaf/internal/testbed/certtest"
)

const providerName, providersOtherName = "broker.example.com", "other.example.com"

// serveHTTPS answers on a port of a host with the length of each request, if the client has a certificate.
func serveHTTPS(t *testing.T, h *userhost.Host, ca *certtest.CA, port string) {
	var l net.Listener
	h.Lab.OrFatal(h.Inside(func() (err error) {
		l, err = net.Listen("tcp", ":"+port)
		return err
	}))
	certificate := ca.Issue(t, certtest.Leaf{Hosts: []string{providerName, providersOtherName}})
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n, _ := io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, n, " from ", r.TLS.PeerCertificates[0].Subject.CommonName)
	})}
	t.Cleanup(func() { server.Close() })
	go server.Serve(tls.NewListener(l, &tls.Config{Certificates: []tls.Certificate{certificate}, ClientAuth: tls.RequireAnyClientCert}))
}

// The provider has MQTT only on port 443, and the hub's own host has a web server on that port.
func TestProvidersOtherServices(t *testing.T) {
	for _, c := range []struct {
		setup             deployment.Setup
		cloud, hub, plant string
	}{
		{deployment.Setup{IP: deployment.OverIPv4}, "10.2.0.10", "10.99.0.1", "10.99.0.2"},
		{deployment.Setup{IP: deployment.OverIPv6}, "fd00:2::10", "fd00:99::1", "fd00:99::2"},
	} {
		t.Run(c.hub, func(t *testing.T) {
			l := deployment.New(t, c.setup)
			cloud := deployment.StartCloudBroker(l.Hub.LAN, "443", true)
			cloud.PublishTo(l.Hub, c.cloud)
			serveHTTPS(t, l.Hub.LAN, cloud.CA, "8443")
			serveHTTPS(t, l.Hub.LAN, cloud.CA, "8883")
			serveHTTPS(t, l.Hub, l.CA, "443")
			id := cloud.Register("sensor")
			l.InitHub("--broker mqtts://" + providerName)
			l.Join(" --certificate "+id.Certificate+" --key "+id.Key, " --tls")
			l.Plant.Sh(fmt.Sprintf("echo %s %s >>/etc/hosts", c.hub, providerName))

			l.Plant.Sh(fmt.Sprintf("timeout 30 mosquitto_pub -q 1 -t x -m x -i sensor -h %s -p 443 --tls-alpn x-amzn-mqtt-ca --cafile /etc/sheaf/tls-ca.crt --cert %s --key %s",
				providerName, id.Certificate, id.Key))

			dial := func(ctx context.Context, network, address string) (net.Conn, error) {
				_, port, _ := net.SplitHostPort(address)
				return l.Plant.Dial(netip.MustParseAddr(c.plant))(ctx, network, net.JoinHostPort(c.hub, port))
			}
			device := &tls.Config{RootCAs: cloud.CA.Pool(), Certificates: []tls.Certificate{cloud.CA.Issue(t, certtest.Leaf{Name: "device"})}}
			transport := &http.Transport{DialContext: dial, TLSClientConfig: device, DisableKeepAlives: true}
			client := &http.Client{Transport: transport, Timeout: lab.HangGuard}
			reply, err := client.Post("https://"+providerName+":8443", "text/plain", strings.NewReader(strings.Repeat("x", 100_000)))
			l.OrFatal(err)
			defer reply.Body.Close()
			if body, _ := io.ReadAll(reply.Body); string(body) != "100000 from device" {
				t.Errorf("the upload's reply is %q", body)
			}

			// The mock reads a whole MQTT packet before it hangs up, also from a client without ALPN.
			raw, err := dial(t.Context(), "tcp", ":443")
			l.OrFatal(err)
			defer raw.Close()
			cfg := device.Clone()
			cfg.ServerName = providerName
			_, err = tls.Client(raw, cfg).Write(append([]byte{0x10, 0x80, 0x80, 0x10}, make([]byte, 200_000)...))
			l.OrFatal(err)
			for _, h := range []*userhost.Host{l.Hub, l.Plant} {
				h.AwaitOutput("sheaf doctor", "savings[^\n]*passed through")
			}

			for name, isPassed := range map[string]bool{providerName: true, providersOtherName: false} {
				for _, port := range []string{"443", "8443"} {
					raw, err := dial(t.Context(), "tcp", ":"+port)
					l.OrFatal(err)
					cfg := device.Clone()
					cfg.ServerName = name
					if err := tls.Client(raw, cfg).HandshakeContext(t.Context()); (err == nil) != isPassed {
						t.Errorf("the handshake with %s:%s ended with %v", name, port, err)
					}
					raw.Close()
				}
			}
			l.Hub.WantOutput("sheaf doctor", `warn +upstream[^\n]*asked for "`+providersOtherName)
		})
	}
}
