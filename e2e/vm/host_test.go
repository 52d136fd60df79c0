//go:build linux

package vm

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/order"
)

// A guest and its host reach each other only with host = true. With either setting, the guest reaches the
// remote broker and the gateway's TUN interface keeps working.
func TestGuestsHost(t *testing.T) {
	lab.Parallel(t)
	const mac, guest, router = "52:54:00:01:07:01", "10.1.77.11", "10.1.77.1"
	for _, host := range []bool{false, true} {
		t.Run(fmt.Sprintf("host = %v", host), func(t *testing.T) {
			l := lab.New(t, 2)
			path := filepath.Join(l.Dir, "port")
			table := fmt.Sprintf("[vm]\naddress = [\"%s/24\"]\nhost = %v\n[[vm.port]]\nname = \"guest\"\nat = \"stream:%s\"\ndial = true\nmac = %q\naddress = [%q]\n",
				router, host, path, mac, guest)
			l.Tunnel(lab.TunnelOptions{Offload: true, Tables: map[*lab.Site]string{l.Clients(): table}})
			g := boot(l.Clients().Router, machine{name: "guest", nics: []nic{{kind: "stream", path: path, mac: mac, dial: true}}})
			g.ask("net", order.Net{MAC: mac, Addresses: []netip.Prefix{netip.MustParsePrefix(guest + "/24")}, Routers: []netip.Addr{netip.MustParseAddr(router)}}, nil)
			for to, reached := range map[netip.Addr]bool{l.Broker().Host4: true, netip.MustParseAddr(router): true, l.Clients().Tunnel4: host} {
				var p order.Pinged
				g.ask("ping", order.Ping{To: to, Count: 5, Every: 20 * time.Millisecond, Wait: 3 * time.Second}, &p)
				if (p.Got == p.Sent) != reached || !reached && p.Got > 0 {
					t.Errorf("the guest had %d of %d echoes from %v, which it reaches: %v", p.Got, p.Sent, to, reached)
				}
			}
			out, err := l.Clients().Router.Try("ping", "-I", "sheaf0", "-c", "3", "-i", "0.2", "-W", "3", guest) // Use the TUN interface regardless of routes.
			if (err == nil) != host {
				t.Errorf("from the host: %v\n%s", err, out)
			}
			l.Clients().LAN.Run("ping", "-c", "1", "-W", "5", l.Broker().Host4.String())
		})
	}
}
