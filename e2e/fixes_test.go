//go:build linux

package e2e

import (
	"fmt"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/deployment"
	"sheaf/e2e/internal/lab/userhost"
)

// A fixLab is an enrolled hub and site behind closed firewalls. The broker is on the hub, and the devices are in a LAN.
type fixLab struct{ *deployment.Lab }

// printedFix waits for a finding, and returns the part of its fix that matches a pattern.
func (l fixLab) printedFix(h *userhost.Host, doctor, finding, fix string) (command string) {
	l.T.Helper()
	pattern := regexp.MustCompile(`(?:warn|FAIL) +` + finding + `.*\n +fix: .*?(` + fix + `)`)
	lab.Eventually(l.T, lab.HangGuard, func() string {
		out := h.Sh(doctor + " || true")
		if m := pattern.FindStringSubmatch(out); m != nil {
			command = m[1]
		}
		return lab.MissingUnless(command != "", "no "+pattern.String()+" in:\n"+out)
	})
	return command
}

// command returns the sheaf command with which the fix of a finding ends.
func (l fixLab) command(h *userhost.Host, finding string) string {
	l.T.Helper()
	return l.printedFix(h, "sheaf doctor", finding, `sudo sheaf .*`)
}

// wantCured waits until neither doctor objects.
func (l fixLab) wantCured() {
	l.T.Helper()
	l.Hub.AwaitOutput("sheaf doctor", noProblems)
	l.Plant.AwaitOutput("sheaf doctor", noProblems)
}

// publishWith returns the line that publishes a message with further flags.
func publishWith(flags string) string { return "timeout 4 mosquitto_pub -q 1 -t x -m x " + flags }

func (l fixLab) wantFailure(h *userhost.Host, flags string) {
	l.T.Helper()
	h.WantOutput(publishWith(flags), "exit [^0]")
}

func (l fixLab) wantSuccess(h *userhost.Host, flags string) {
	l.T.Helper()
	h.AwaitOutput(publishWith(flags)+" && echo sent", "sent")
}

func startOpenBroker(h *userhost.Host, port int) {
	h.Start(fmt.Sprintf("printf 'user root\\nallow_anonymous true\\nlistener %d\\n' >/run/open.conf && exec mosquitto -c /run/open.conf", port)).AwaitOutput("running")
}

// serveUDP echoes datagrams until the test ends.
func (l fixLab) serveUDP(h *userhost.Host, port int) {
	var socket net.PacketConn
	l.OrFatal(h.Inside(func() (err error) {
		socket, err = net.ListenPacket("udp", fmt.Sprint(":", port))
		return err
	}))
	l.T.Cleanup(func() { socket.Close() })
	go func() {
		for b := make([]byte, 100); ; {
			n, from, err := socket.ReadFrom(b)
			if err != nil {
				return
			}
			_, _ = socket.WriteTo(b[:n], from)
		}
	}()
}

// Each of curedFaults causes a fault, follows what doctor prints, and checks that the fault is gone.
// TestOrdinarySetups does the same for adoption and for TLS.
var curedFaults = map[string]func(fixLab){
	"broker outside reach": func(l fixLab) {
		startOpenBroker(l.Hub, 1884)
		l.wantFailure(l.Plant.LAN, "-h 10.99.0.1 -p 1884")
		l.printedFix(l.Plant, "sheaf doctor", "reachability", `"sheaf doctor" on the peer`)
		command := l.command(l.Hub, "reachability")
		if asked := l.printedFix(l.Hub, "sheaf doctor 10.99.0.1:1884", "server", `sudo sheaf .*`); asked != command {
			l.T.Errorf("doctor prints both %q and %q", command, asked)
		}
		l.Hub.Enrol(command)
		l.wantSuccess(l.Plant.LAN, "-h 10.99.0.1 -p 1884")
		l.wantCured()
	},
	"stray connection": func(l fixLab) {
		l.wantFailure(l.Plant.LAN, "-h 10.99.0.1 -p 22")
		for _, h := range []*userhost.Host{l.Hub, l.Plant} {
			l.printedFix(h, "sheaf doctor", "reachability.*:22 ", "leave it closed")
			h.WantOutput(`(sheaf doctor; sheaf status) | grep -c "reach+="`, "^0\n")
		}
	},
	"broker on the site's gateway": func(l fixLab) {
		startOpenBroker(l.Plant, 1883)
		l.Plant.Sh("nft add rule inet filter input iifname sheaf0 tcp dport 1883 accept")
		l.wantFailure(l.Hub, "-h 10.99.0.2")
		l.printedFix(l.Hub, "sheaf doctor", "reachability", `"sheaf doctor" on the peer`)
		l.Hub.WantOutput("sheaf set reach+=10.99.0.2:1883", "Accepted, but only reach in a site's own file[^\n]*\nexit 0")
		l.Hub.Sh("sheaf set --unset reach")
		l.wantFailure(l.Hub, "-h 10.99.0.2")
		l.printedFix(l.Plant, "sheaf doctor", "reachability", `add "10.99.0.2:1883" to reach`)
		l.Plant.Sh(`sed -i 's/^reach = \[/&"10.99.0.2:1883", /' /etc/sheaf/sheaf.toml && ` + l.command(l.Plant, "reachability"))
		l.wantSuccess(l.Hub, "-h 10.99.0.2")
		l.wantCured()
	},
	"unknown LAN of the site": func(l fixLab) {
		l.Plant.IP("addr add 10.3.0.1/24 dev lan0")
		l.Plant.LAN.IP("addr add 10.3.0.10/24 dev eth0")
		l.wantFailure(l.Plant, "-h 10.99.0.1 -A 10.3.0.1")
		l.Hub.Sh(strings.Replace(l.command(l.Hub, "reachability"), "PREFIX", "10.3.0.0/24", 1))
		l.wantSuccess(l.Plant, "-h 10.99.0.1 -A 10.3.0.1")
		l.Plant.Enrol(l.command(l.Plant, "firewall") + " --yes") // The LAN's other hosts need forwarding rules.
		l.wantCured()
	},
	"unknown LAN of the hub": func(l fixLab) {
		startOpenBroker(l.Plant.LAN, 1883)
		l.wantFailure(l.Hub, "-h 10.1.0.10 -A 10.2.0.1")
		l.Hub.Sh(strings.Replace(l.command(l.Plant, "reachability"), "PREFIX", "10.2.0.0/24", 1))
		l.Plant.Enrol("sheaf join --refresh --yes") // The site's LAN needs the route too.
		l.wantSuccess(l.Hub, "-h 10.1.0.10 -A 10.2.0.1")
		l.wantCured()
	},
	"packet mode": func(l fixLab) {
		for _, h := range []*userhost.Host{l.Hub, l.Plant} {
			l.Hub.Sh("sheaf set split.enabled=false")
			subscriber := l.Plant.LAN.Start("exec stdbuf -oL mosquitto_sub -d -h 10.99.0.1 -t x")
			subscriber.AwaitOutput("SUBACK")
			l.Hub.Sh("sheaf set split.enabled=true")
			h.Sh(l.command(h, "split mode"))
			subscriber.AwaitOutputCount("SUBACK", 2, lab.HangGuard) // It would ignore an interrupt while it connects.
			h.AwaitOutput("sheaf doctor", "ok +split mode +it has 1 connection open")
			l.Plant.LAN.Finish(subscriber, true)
		}
	},
	"drained hub": func(l fixLab) {
		l.Hub.Sh("sheaf drain")
		undo := l.command(l.Hub, "peer +this hub is drained")
		if atSite := l.command(l.Plant, "peer +hub is down"); atSite != undo {
			l.T.Errorf("the site is told %q, and the hub %q", atSite, undo)
		}
		l.Hub.Sh(undo)
		l.wantSuccess(l.Plant.LAN, "-h 10.99.0.1")
		l.Hub.AwaitOutput("sheaf doctor", "ok +peer +plant is up")
	},
	"missing key": func(l fixLab) {
		l.Hub.Sh(`printf 'key = "a key"\nlisten = ":4748"\ncontrol = "off"\ntun.address = "10.98.0.1/24"\n' >/etc/sheaf/other.toml`)
		const doctor = "sheaf doctor -c /etc/sheaf/other.toml"
		l.Hub.Sh(l.printedFix(l.Hub, doctor, "key", "sheaf keygen .*"))
		l.Hub.WantOutput(doctor, "ok +key")
	},
	"unreachable adopted broker": func(l fixLab) {
		l.Hub.WantOutput("sheaf set adopt+=10.2.0.10:1883", "Warning: the hub cannot connect.*\nAccepted, but the hub cannot connect to 10.2.0.10:1883: 1 site")
	},
	"server that the site cannot adopt": func(l fixLab) {
		startOpenBroker(l.Plant.LAN, 1883)
		l.Hub.WantOutput("sheaf set --site plant adopt+=10.1.0.10:1883", "cannot adopt.*exit 1")
		l.Hub.Sh(strings.NewReplacer("NAME", "plant", "HOST", "10.1.0.10").Replace(l.command(l.Plant, "adoption")))
		l.Plant.AwaitOutput("sheaf doctor | grep -c adoption", "^0\n")
		l.Hub.AwaitOutput("sheaf doctor | grep -c 'site settings'", "^0\n")
	},
	"UDP brokers": func(l fixLab) {
		for _, port := range []int{5683, 1884} {
			l.serveUDP(l.Hub, port)
			l.Hub.Enrol(fmt.Sprint("sheaf set reach+=10.99.0.1:", port))
			l.Plant.WantOutput(fmt.Sprint("sheaf doctor 10.99.0.1:", port), "ok +server[^\n]* answers over UDP")
		}
		l.wantCured()
		l.Hub.Sh("nft insert rule inet filter input udp dport 5683 iifname sheaf0 drop")
		l.Plant.WantOutput("sheaf doctor 10.99.0.1:5683", "FAIL +server[^\n]* does not answer over UDP")
		l.Hub.Sh(l.printedFix(l.Hub, "sheaf doctor", "firewall.* drops UDP", "sudo nft .*"))
		l.Plant.WantOutput("sheaf doctor 10.99.0.1:5683", "ok +server")
		l.wantCured()
	},
}

func TestPrintedFixesCure(t *testing.T) {
	lab.ParallelUnlimited(t)
	examine := func(name string, broker deployment.BrokerPlace, build deployment.SiteBuild, run func(fixLab)) {
		t.Run(name, func(t *testing.T) {
			l := deployment.New(t, deployment.Setup{
				Broker: broker, Port: deployment.StandardPort, Clients: deployment.ClientsInLAN,
				IP: deployment.OverIPv4, Build: build, Traffic: deployment.SendsReadings,
			})
			l.Enrol()
			run(fixLab{l})
		})
	}
	for name, run := range curedFaults {
		examine(name, deployment.BrokerOnHub, deployment.FullBuild, run)
	}
	examine("closed port of the slim build", deployment.BrokerOnHub, deployment.SlimBuild, func(l fixLab) {
		l.Plant.Sh("nft insert rule inet filter input tcp dport 4749 drop")
		l.Plant.Sh(l.printedFix(l.Plant, "sheaf doctor", "firewall.* port 4749", "sudo nft .*"))
		l.wantSuccess(l.Plant.LAN, "-h 10.99.0.1")
		l.Plant.WantOutput("sheaf doctor", "ok +split mode +it has.*"+noProblems)
	})
	examine("unknown LAN beside the tunnel", deployment.BrokerAdopted, deployment.FullBuild, func(l fixLab) {
		l.Plant.IP("addr add 10.3.0.1/24 dev lan0")
		l.Plant.LAN.IP("addr add 10.3.0.10/24 dev eth0")
		l.Plant.LAN.Start("exec stdbuf -oL mosquitto_sub -d -h 192.0.2.2 -A 10.3.0.10 -t x").AwaitOutput("SUBACK")
		l.Hub.Sh(strings.Replace(l.command(l.Plant, "bypass"), "NAME", "plant", 1))
		l.Plant.Enrol("sheaf join --refresh --yes") // The command asks for this.
		// The site reads its firewall again after a minute.
		lab.Eventually(l.T, time.Minute+lab.HangGuard, func() string {
			time.Sleep(time.Second)
			return lab.MissingUnless(strings.Contains(l.Hub.Sh("sheaf status --json || true"), `"address": "10.3.0.10"`), "the device stays beside the tunnel")
		})
		l.Plant.AwaitOutput("sheaf doctor", "ok +bypass")
	})
}
