//go:build linux

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
	"sheaf/internal/base/usertext"
)

var printedToken = regexp.MustCompile(`sheaf1_\S+`)

// asOrdinaryUser returns a line that runs a command without privileges, in the home directory that rootlessHosts has made.
func asOrdinaryUser(command string) string {
	return "setpriv --reuid 1234 --regid 1234 --clear-groups env -i -C /var/user PATH=/usr/bin:/usr/sbin bash -c " + usertext.ShellQuote(command)
}

// rootlessHosts returns two hosts whose /run belongs to root. The hub's has a broker on loopback.
func rootlessHosts(t *testing.T) (site, hub *userhost.Host) {
	site, hub = installedGateways(t)
	for _, h := range []*userhost.Host{site, hub} {
		h.Sh("install -d -o 1234 -g 1234 /var/user")
		h.WantOutput(asOrdinaryUser("mkdir /run/sheaf"), "Permission denied")
	}
	hub.RestartMosquitto()
	return site, hub
}

// startUp starts one of a host's gateways, and waits until it is ready.
func startUp(h *userhost.Host, line string) *lab.Process {
	p := h.Start(line)
	p.AwaitOutput("sheaf is up")
	return p
}

// wantEchoAt waits until a message returns from the broker through a forward.
func wantEchoAt(h *userhost.Host, port int) {
	h.AwaitOutput(fmt.Sprintf("mosquitto_rr -h 127.0.0.1 -p %d -t t -e t -m crossed -W 10", port), "crossed")
}

// followRootlessPage runs the page's commands with the given endpoint, and returns the hub's gateway.
func followRootlessPage(t *testing.T, site, hub *userhost.Host, endpoint string) *lab.Process {
	hosts := map[string]*userhost.Host{"the site": site, "the hub": hub}
	gateways := map[string]*lab.Process{}
	var output string
	for _, in := range pagesInstructions(t, "docs/rootless.md") {
		h := hosts[in.on]
		line := strings.NewReplacer("TOKEN", printedToken.FindString(output), "gw.example.net", endpoint).Replace(in.text)
		if !strings.HasPrefix(line, "sheaf up") {
			output += h.Sh(asOrdinaryUser(line))
			continue
		}
		output += h.Sh(asOrdinaryUser(line + " --check"))
		gateways[in.on] = startUp(h, asOrdinaryUser(line))
		if in.on == "the site" {
			hub.AwaitOutput(asOrdinaryUser("sheaf peer list -c hub/sheaf.toml"), "plant-7 .* current")
			wantEchoAt(site, 1884)
		}
	}
	for _, g := range gateways {
		output += g.Log.String()
	}
	t.Log(output)
	if !strings.Contains(output, "\n"+testMessage) {
		t.Error("no message came back to the client")
	}
	if found := regexp.MustCompile(`.*(sudo|permission denied).*`).FindString(output); found != "" {
		t.Errorf("the user was told: %s", found)
	}
	return gateways["the hub"]
}

// TestRootlessPage follows the page on two hosts, and then changes the hub with set.
func TestRootlessPage(t *testing.T) {
	site, hub := rootlessHosts(t)
	gateway := followRootlessPage(t, site, hub, "gw.example.net")
	site.WantOutput("sheaf status -c /var/user/site/sheaf.toml", "has been up.*exit 0") // Root finds the gateway too.
	site.Sh(asOrdinaryUser("sheaf set -c site/sheaf.toml budget=50MB && test -e site/sheaf.month"))

	hub.Start("exec mosquitto -p 1885").AwaitOutput("running")
	hub.WantOutput(asOrdinaryUser("sheaf set -c hub/sheaf.toml reach+=10.99.0.1:1885"), `until "sheaf peer add-subnet.*the hub needs a restart`)
	hub.Finish(gateway, true)
	startUp(hub, asOrdinaryUser("sheaf up -c hub/sheaf.toml"))
	token := printedToken.FindString(hub.Sh(asOrdinaryUser("sheaf invite plant-8 -c hub/sheaf.toml")))
	startUp(site, asOrdinaryUser("sheaf join --up -c site/second.toml --forward 1885 "+token))
	wantEchoAt(site, 1885)
}

// TestRootlessHubHidesLoopback checks where a server on the hub's loopback sees the sites.
func TestRootlessHubHidesLoopback(t *testing.T) {
	site, hub := rootlessHosts(t)
	gateway := followRootlessPage(t, site, hub, "gw.example.net")
	site.Start("exec mosquitto_sub -h 127.0.0.1 -p 1884 -t t")
	hub.AwaitOutput(brokersClients, `127\.0\.0\.1:1883 +(192|10)\.`)

	hub.Finish(gateway, true)
	hub.Sh(asOrdinaryUser(`sed -i '/^\[terminate\]/a local = true' hub/sheaf.toml`))
	startUp(hub, asOrdinaryUser("sheaf up -c hub/sheaf.toml"))
	hub.AwaitOutput(brokersClients, `127\.0\.0\.1:1883 +127\.`)
}

// TestRootlessOnOneHost follows the page on one machine, which also has root's gateway.
func TestRootlessOnOneHost(t *testing.T) {
	_, h := rootlessHosts(t)
	h.Sh("sheaf init --endpoint 192.0.2.2:4800")
	startUp(h, "sheaf up")
	followRootlessPage(t, h, h, "127.0.0.1")
	h.WantOutput(asOrdinaryUser("sheaf status -c /etc/sheaf/sheaf.toml"), "try sudo")
}

// TestRootlessFiles starts the files of Routing where no socket can lie beside them, and compares up with its check.
func TestRootlessFiles(t *testing.T) {
	h, _ := rootlessHosts(t)
	// The host's commands start in the repository's folder, which an empty /tmp hides if the clone lies there.
	h.Sh(`mount -t tmpfs tmpfs /tmp && mkdir -p "$PWD"`)
	fingerprint := strings.TrimSpace(h.Sh(asOrdinaryUser("sheaf keygen key &>/dev/null; sheaf keygen peer.key 2>/dev/null")))
	write := func(file, tables string) {
		text := fmt.Sprintf("key = '/var/user/key'\n%s\n[[peer]]\nname = 'datacentre'\nfingerprint = %q\nendpoint = 'gw.example.net:4747'\nallowed = ['10.99.0.1']\n", tables, fingerprint)
		h.Sh(fmt.Sprintf("echo %s | install -D -m 644 /dev/stdin %s; chown -R 1234 /var/user", usertext.ShellQuote(text), file))
	}
	const forward = "address = ['10.99.0.2']\n[[forward]]\nto = '10.99.0.1:1883'\nfrom = "
	const terminate = "\n[terminate]\nprefixes = ['10.2.0.0/24']"
	for file, tables := range map[string]string{
		"/etc/sheaf/sheaf.toml":                                   forward + "'tcp:127.0.0.1:1884'",
		"/var/user/" + strings.Repeat("long", 30) + "/sheaf.toml": terminate,
	} {
		write(file, tables)
		h.Sh(asOrdinaryUser("sheaf up --check -c " + file))
		startUp(h, asOrdinaryUser("sheaf up -c "+file))
		h.Sh(asOrdinaryUser("sheaf status -c " + file))
		h.WantOutput(asOrdinaryUser("timeout 60 sheaf up -c "+file), "another gateway is running.*exit 2")
	}
	for _, tables := range []string{
		"control = '/run/sheaf/control'" + terminate,
		"control = '/run/other.sock'" + terminate,
		"listen = ':443'" + terminate,
		forward + "'tcp:127.0.0.1:883'",
		forward + "'unix:/run/broker.sock'",
		"[tun]\naddress = '10.99.0.2/24'",
	} {
		write("/var/user/bad.toml", tables)
		h.WantOutput(asOrdinaryUser("timeout 60 sheaf up -c bad.toml"), "(permi|CAP_NET_ADMIN).*exit 2")
		h.WantOutput(asOrdinaryUser("sheaf up --check -c bad.toml"), "warning: .*(permi|CAP_NET_ADMIN).*is valid.*exit 0")
	}
}
