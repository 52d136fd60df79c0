package packaging

import (
	"fmt"
	"testing"
	"time"

	"sheaf/internal/testbed/certtest"
)

// The sandboxed service follows certbot's links, although only root can read their directories.
func TestAdoptedCertificateIsRenewed(t *testing.T) {
	const live = "/etc/letsencrypt/live/gw/"
	hub, _ := bootPair(t)
	ca := certtest.NewCA(t, "CA")
	issue := func(year int) {
		leaf := certtest.Leaf{Hosts: []string{"192.0.2.2"}, Until: time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC)}
		certtest.Write(t, hub.root+"/etc/letsencrypt/archive/gw", fmt.Sprint(year), ca.Issue(t, leaf))
		hub.run(t, fmt.Sprintf("cd %s; ln -sf ../../archive/gw/%d.crt fullchain.pem; ln -sf ../../archive/gw/%[2]d.key privkey.pem", live, year))
	}
	hub.run(t, "umask 077; mkdir -p /etc/letsencrypt/archive/gw "+live)
	issue(2101)
	background(t, "nsenter", "--net", "--target", hub.pid(), "openssl", "s_server", "-quiet", "-rev", "-accept", "8883",
		"-cert", hub.root+live+"fullchain.pem", "-key", hub.root+live+"privkey.pem")
	hub.await(t, "busybox netstat -ltn | grep :8883")
	hub.run(t, "umask 077; sheaf init --yes --endpoint 192.0.2.2; systemctl enable --now sheaf")
	hub.run(t, "sheaf peer add plant --fingerprint $(sheaf keygen /srv/key 2>/dev/null) --allowed 10.99.0.2")
	hub.run(t, "! systemctl is-active sheaf-certificates")

	contains(t, hub.run(t, "umask 077; sheaf set adopt+=192.0.2.2:8883 --certificate "+live+"fullchain.pem --key "+live+"privkey.pem"), "uses a copy")
	contains(t, hub.run(t, "stat -c '%U %G %a' /etc/sheaf/sheaf.certificates/*"), "root sheaf 640")
	for _, year := range []int{2102, 2103} {
		issue(year)
		hub.await(t, fmt.Sprint("sheaf status --verbose | grep 'certificate valid until ", year, "'"))
		hub.run(t, "systemctl stop sheaf; ! systemctl is-active sheaf-certificates; systemctl start sheaf")
	}
	hub.run(t, "sheaf set adopt-=192.0.2.2:8883; test ! -e /etc/sheaf/sheaf.certificates")
	hub.await(t, "test $(systemctl show -P ActiveState sheaf-certificates) = inactive")
}
