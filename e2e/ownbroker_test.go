//go:build linux

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
	"sheaf/internal/testbed/certtest"
)

// TestAdviceForABrokerInUse pastes the commands of init on hosts whose mosquitto has users and an ACL. The broker
// must start before the tunnel's address exists, keep its listeners, and apply the same rules on the new one.
func TestAdviceForABrokerInUse(t *testing.T) { forEachMosquitto(t, testAdviceForABrokerInUse) }

func testAdviceForABrokerInUse(t *testing.T, release mosquittoRelease) {
	lab.Parallel(t)
	l := lab.New(t, 0)
	_, hub := userhost.NewGateways(l)
	release.install(hub)
	certificate, key := certtest.Write(t, l.Dir, "broker", certtest.NewCA(t, "CA").Issue(t, certtest.Leaf{Hosts: []string{"gw.example.net"}}))
	hub.Sh(fmt.Sprintf(`install %s /usr/bin/sheaf && cd /etc/mosquitto && install -m 644 %s s.crt && install -m 644 %s s.key && cp mosquitto.conf stock &&
		printf 'pattern readwrite %%ssite/%%%%u/#\n' '' fleet/ >acl && mosquitto_passwd -c -b passwd one pw && mosquitto_passwd -b passwd two pw && chown mosquitto passwd`,
		lab.Sheaf(t), certificate, key))
	const (
		each   = "per_listener_settings true\n"
		users  = "password_file /etc/mosquitto/passwd\nacl_file /etc/mosquitto/acl\n"
		local  = "listener 1883 127.0.0.1\n"
		open   = "allow_anonymous true\n"
		keys   = "certfile /etc/mosquitto/s.crt\nkeyfile /etc/mosquitto/s.key\n"
		secure = "listener 8883\n" + keys
		offer  = "adopt+=gw.example.net:8883 --certificate /etc/mosquitto/s.crt --key /etc/mosquitto/s.key\n"
	)
	for _, test := range []struct{ file, config, says string }{
		{"conf.d/own.conf", users, "Local clients"},
		{"conf.d/own.conf", users + local + secure, offer},
		{"conf.d/own.conf", users + "max_connections -1\n" + local + secure, offer},
		{"conf.d/TLS.conf", each + local + open + secure + users, offer},
		{"conf.d/own.conf", each + "port 8883\n" + keys + users + local + open, offer},
		{"mosquitto.conf", each + local + open + secure + users + "mount_point fleet/", offer},
	} {
		hub.Sh(fmt.Sprintf("rm -rf /etc/sheaf /var/lib/sheaf && cd /etc/mosquitto && rm -f conf.d/*.conf && cp stock mosquitto.conf && printf '%s' >>%s", test.config, test.file))
		hub.Sysctl("net.ipv4.ip_nonlocal_bind=0")
		hub.RestartMosquitto()
		const sockets = "ss -Hltn | awk '{print $4}' | grep -v 10.99.0.1 | sort"
		before := hub.Sh(sockets)
		if out := hub.Enrol("sheaf init --metered --broker --endpoint gw.example.net"); !strings.Contains(out, test.says) {
			t.Errorf("init does not say %q:\n%s", test.says, out)
		}
		if after := hub.Sh(sockets); after != before {
			t.Errorf("the listeners were\n%sand are now\n%s", before, after)
		}
		hub.IP("addr add 10.99.0.1/32 dev lo")
		const publish = "mosquitto_pub -h 10.99.0.1 -V 5 -q 1 -r -m x -t site/two/x"
		hub.WantOutput(publish+" -u two -P pw", "^exit 0")
		hub.WantOutput(publish+" -u one -P pw", "Not authorized")
		hub.WantOutput(publish, "Not authorized")
		if strings.Contains(test.config, "mount_point") {
			hub.WantOutput("mosquitto_sub -C 1 -W 60 -v -t 'fleet/#'", "^fleet/site/two/x")
		}
		hub.IP("addr del 10.99.0.1/32 dev lo")
		if t.Failed() {
			t.Fatalf("with this in %s:\n%s", test.file, test.config)
		}
	}
}
