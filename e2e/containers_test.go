//go:build linux

package e2e

import (
	"fmt"
	"net/netip"
	"testing"

	"sheaf/e2e/internal/lab/deployment"
	"sheaf/e2e/internal/lab/userhost"
)

// addContainer gives the site's host a bridge for 172.N.0.0/16 with one container. It adds the rules that Docker would,
// and the NAT rule only if masquerades is set. The router's own NAT covers only its uplink.
func (l *adoptionLab) addContainer(bridge string, n int, masquerades bool) *userhost.Host {
	c := userhost.New(l.Lab.Lab, fmt.Sprint("container-", n))
	l.Plant.IP("link add "+bridge+" type bridge", fmt.Sprintf("addr add 172.%d.0.1/16 dev %s", n, bridge), "link set "+bridge+" up")
	l.Plant.Run("nft", fmt.Sprintf("add rule inet filter forward iifname %s oifname != %[1]s accept", bridge))
	if masquerades {
		l.Plant.Run("nft", fmt.Sprintf("add rule inet filter nat ip saddr 172.%d.0.0/16 oifname != %s masquerade", n, bridge))
	}
	l.Plant.IP(fmt.Sprintf("link add veth%d type veth peer name eth0 netns %s", n, c.Namespace), fmt.Sprintf("link set veth%d master %s up", n, bridge))
	c.IP("link set eth0 up", fmt.Sprintf("addr add 172.%d.0.2/16 dev eth0", n), fmt.Sprintf("route add default via 172.%d.0.1", n))
	return c
}

// TestContainersAreAdoptedLikeTheHostsPrograms has a site for which the hub knows no subnet.
func TestContainersAreAdoptedLikeTheHostsPrograms(t *testing.T) {
	for _, build := range []deployment.SiteBuild{deployment.FullBuild, deployment.SlimBuild} {
		t.Run(string(build), func(t *testing.T) {
			l := newAdoptionLab(t, deployment.Setup{IP: deployment.OverIPv4, Build: build})
			connect := func(c *userhost.Host, direct bool) subscriber {
				t.Helper()
				s := l.subscribe(c, netip.Addr{}, l.server)
				if s.direct != direct {
					t.Fatalf("%v: direct is %v\n%s", s.Local, s.direct, l.Plant.Sh("ip rule; sheaf status"))
				}
				l.wantServed(s)
				return s
			}
			first := l.addContainer("docker0", 17, true)
			l.Join("", "")
			earlier := connect(first, true)
			l.adoptWithoutLAN()
			earlier.WantClosed()
			clients := []subscriber{connect(first, false), connect(l.Plant, false)}

			t.Log("a network appears")
			second := l.addContainer("br-3f9a1c07d2e4", 18, true)
			l.Plant.AwaitOutput("ip rule", "from 172.18.0.0/16 .* dport 1883")
			clients = append(clients, connect(second, false))
			l.Plant.WantOutput("sheaf doctor", "ok +bypass.*ok +adoption")

			t.Log("a network without its own NAT rule appears")
			third := l.addContainer("podman0", 19, false)
			l.Plant.AwaitOutput("ip rule", "from 172.19.0.0/16 .* dport 1883")
			connect(third, true)
			l.Plant.WantOutput("sheaf status", "does not masquerade the containers in 172.19.0.0/16")
			l.wantServed(clients...)

			t.Log("the site stops")
			l.Plant.StopGateway()
			l.wantReset(clients)
			connect(first, true)
		})
	}
}
