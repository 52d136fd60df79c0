//go:build linux

package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"sheaf/e2e/internal/lab"
	"sheaf/internal/testbed/certtest"
)

// libmosquitto connects again after a reset, but exits if a TLS connection ends with a FIN and no close_notify. Each
// gateway stops and crashes under mosquitto_sub, which gets a retained message whenever it has connected.
// It also exits after a reset during its handshake, so the hub's first stop lasts until a forward has noticed it.
func TestTLSClientOutlivesGateways(t *testing.T) {
	lab.ParallelUnlimited(t)
	for name, useSockets := range map[string]bool{"tun": false, "forward to terminate": true} {
		t.Run(name, func(t *testing.T) {
			lab.Parallel(t)
			l, ca := lab.New(t, 2), certtest.NewCA(t, "CA")
			server := netip.AddrPortFrom(l.Broker().Host4, 8883)
			o, client, entry := lab.TunnelOptions{}, l.Clients().LAN, server.Addr().String()
			if useSockets {
				o, client, entry = userspaceOptions(l), l.Clients().Router, "127.0.0.1"
				o.Ports[l.Clients()] = fmt.Sprintf("address = %q\n[[forward]]\nfrom = \"tcp:%s:8883\"\nto = %q\n", l.Clients().Tunnel4, entry, server)
			}
			caFile := l.Dir + "/ca.crt"
			certtest.WriteFile(t, caFile, certtest.PEM("CERTIFICATE", ca.Certificate.Raw))
			certificate, key := certtest.Write(t, l.Dir, "broker", ca.Issue(t, certtest.Leaf{Hosts: []string{entry}}))
			broker := l.Broker().StartMosquittoWith(nil, "listener 8883", "certfile "+certificate, "keyfile "+key)
			l.Broker().LAN.Run("mosquitto_pub", "-h", server.Addr().String(), "-q", "1", "-r", "-t", "state", "-m", "retained")
			tunnel := l.Split(o, "")
			if useSockets {
				client.AwaitListening(entry + ":8883")
			}
			device := lab.Launch(t, "mosquitto_sub", client.Command("mosquitto_sub", "-h", entry, "-p", "8883", "--cafile", caFile, "-t", "state"))
			device.AwaitOutput("retained")
			for i, fault := range []struct {
				gateway *lab.Gateway
				end     func(*lab.Gateway)
			}{
				{tunnel.Hub, (*lab.Gateway).Terminate}, {tunnel.Site, (*lab.Gateway).Terminate},
				{tunnel.Hub, (*lab.Gateway).Kill}, {tunnel.Site, (*lab.Gateway).Kill},
			} {
				fault.end(fault.gateway)
				if i == 0 && useSockets {
					tunnel.Site.AwaitOutput("server is unreachable")
				}
				fault.gateway.Start()
				lab.Eventually(t, lab.HangGuard, func() string {
					if !device.Running() {
						t.Fatalf("fault %d: the client has exited:\n%s", i, device.Log.String())
					}
					return lab.MissingUnless(strings.Count(device.Log.String(), "retained") > i+1, "the client has not connected again")
				})
			}
			// A forward tests its server with connections that it closes at once.
			if log := broker.Log.String(); strings.Contains(log, "unexpected eof") && !useSockets {
				t.Errorf("the broker has got a FIN:\n%s", log)
			}
		})
	}
}
