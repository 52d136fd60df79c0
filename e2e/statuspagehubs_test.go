//go:build linux

package e2e

import (
	"fmt"
	"testing"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/deployment"
	"sheaf/tunnel"
)

// The site is connected to the first replica. The second one knows nothing about it, and must not say that it is down.
func TestPageInBrowserWithReplicas(t *testing.T) {
	const scope = "this hub is one of 2 replicas, and sees only its own sites and traffic"
	l := newReplicaLab(t, "")
	first := l.replicas[0]
	first.Sh("umask 077; echo " + pageToken + " >/etc/sheaf/token")
	first.Sh("sheaf set http=0.0.0.0:9477 http_token_file=/etc/sheaf/token")
	first.Sh("sheaf set price=4EUR/MB")
	for _, h := range l.replicas {
		h.AwaitOutput("ss -Hltn", ":9477")
	}
	b := startBrowser(l.balancer.Node)
	b.logIn("http://10.3.0.10:9477/", pageToken)
	b.shows("plant is up", "Billing month", "other replicas is not included")

	first.Sh(fmt.Sprintf("sheaf peer add depot --fingerprint %v --allowed 10.128.0.0/24", tunnel.Fingerprint{1}))
	b.shows("Peers up 1 of 2", "1 not here", scope, "Failing 0", "depot not here unknown unknown", "plant 10.99.0.2 up", "EUR")
	pageLooks(b, "replica")

	b.logIn("http://10.3.0.11:9477/", pageToken)
	b.shows("Peers up 0 of 2", "2 not here", "Failing 0", "plant 10.99.0.2 not here unknown unknown")
	b.click("#peers a[href='#plant']")
	b.shows("plant is not here", "Last heard unknown", scope)
	for _, claim := range []string{"is down", "never", "Billing month"} {
		b.hides(claim)
	}
	pageLooks(b, "elsewhere")
}

// The hub adopts both ports of a broker, and a device connects to each. The link loses nothing, so none falls back.
func TestPageInBrowserWithAdoptedDevices(t *testing.T) {
	lab.Parallel(t)
	hosts := deployment.NewWith(t, deployment.Setup{IP: deployment.OverIPv4, Build: deployment.FullBuild}, lab.Sheaf(t), lab.Link{})
	chain := hosts.StartFleet()
	hosts.AdoptFleet(chain.Flags())
	hosts.Hub.Sh("sheaf set adopt+=" + deployment.HubName + ":1883")
	hosts.Plant.AwaitOutput("sheaf status --json | grep -c '\"tunnel\": true'", "^2\n")
	hosts.Hub.Sh("umask 077; echo " + pageToken + " >/etc/sheaf/token")
	hosts.Hub.Sh("sheaf set http=on http_token_file=/etc/sheaf/token")
	b := startBrowser(hosts.Hub.Node)
	b.logIn(pageURL, pageToken)
	b.shows("plant is up", "Subnets 10.1.0.0/24")
	b.hides("Devices")

	for id, flags := range map[string]string{"meter": "-p 8883 --cafile " + chain.Authority, "pump": "-p 1883"} {
		subscribe := fmt.Sprintf("exec stdbuf -oL mosquitto_sub -d -t command/%s -i %[1]s -h %s %s", id, deployment.HubName, flags)
		hosts.Plant.LAN.Start(subscribe).AwaitOutput("SUBACK")
	}
	hosts.Hub.Sh("mosquitto_pub -t command/meter -m read")
	b.shows("Devices 2", "1 in the tunnel without TLS")
	b.shows("1 decrypted at the site", "Top topics to the peer", "command/meter", "Top devices", "10.1.0.10")
	pageLooks(b, "adopted")
}
