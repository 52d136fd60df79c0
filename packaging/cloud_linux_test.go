package packaging

import (
	"fmt"
	"strings"
	"testing"

	"sheaf/internal/testbed/certtest"
)

const (
	cloudHosts = "127.0.0.1 broker.test\n"
	cloudInit  = " init --metered --broker mqtts://broker.test"
)

// startCloudBroker runs a mosquitto that requires a client certificate, and limits each client to the topic
// of its common name. It returns a directory with ca.crt and the files of the clients pump and valve.
func startCloudBroker(t *testing.T, host shell) (dir string) {
	ca, dir := certtest.NewCA(t, "a private CA"), t.TempDir()
	certtest.WriteFile(t, dir+"/ca.crt", certtest.PEM("CERTIFICATE", ca.Certificate.Raw))
	certtest.Write(t, dir, "broker", ca.Issue(t, certtest.Leaf{Hosts: []string{"broker.test"}}))
	for _, name := range []string{"pump", "valve"} {
		certtest.Write(t, dir, name, ca.Issue(t, certtest.Leaf{Name: name}))
	}
	write(t, dir+"/acl", "pattern readwrite %u\n")
	write(t, dir+"/broker.conf", "user root\nlog_type error\nacl_file acl\nlistener 8883 127.0.0.1\n"+
		"cafile ca.crt\ncertfile broker.crt\nkeyfile broker.key\nrequire_certificate true\nuse_identity_as_username true\n")
	background(t, append(host, "cd "+dir+"; exec mosquitto -c broker.conf")...)
	host.await(t, "ss -ltn | grep :8883")
	return dir
}

// identityFlags names the files of a client in /srv.
func identityFlags(name string) string {
	return fmt.Sprintf(" --certificate /srv/%s.crt --key /srv/%[1]s.key", name)
}

// echoesAs returns a script that succeeds if a client with the options gets a message back on a name's topic.
func echoesAs(name, options string) string {
	return fmt.Sprintf(`timeout 60 mosquitto_pub %[2]s -q 1 -r -t %[1]s -m $$; mosquitto_sub %[2]s -t %[1]s -C 1 -W 60 | grep -x $$`, name, options)
}

// The service has its own user, and must be able to read what root's commands write from files that only root can read.
func TestCloudBrokerWithTheService(t *testing.T) {
	hub, site := bootPair(t)
	files := startCloudBroker(t, hub.network())
	run(t, "sh", "-ec", `install -m 600 "$0"/*.crt "$0"/*.key "$1"/srv`, files, hub.root)
	write(t, hub.root+"/etc/hosts", cloudHosts)

	hub.run(t, "umask 077; sheaf"+cloudInit+" --broker-ca /srv/ca.crt --yes")
	token := hub.run(t, "umask 077; sheaf invite plant"+identityFlags("pump"))
	site.run(t, "umask 077; sheaf join --tls --yes "+token)
	hub.run(t, "umask 077; sheaf set --site plant strict_identities=false") // The first client has no TLS.
	site.network().run(t, echoesAs("pump", "-h 10.99.0.1"))

	hub.run(t, "umask 077; sheaf identity add plant"+identityFlags("valve")+"; rm /srv/*")
	write(t, files+"/hosts", "10.99.0.1 broker.test\n")
	for _, name := range []string{"pump", "valve"} {
		options := fmt.Sprintf("-h broker.test -p 8883 --cafile %s/etc/sheaf/tls-ca.crt --cert %s/%s.crt --key %[2]s/%[3]s.key", site.root, files, name)
		site.network().run(t, "unshare --mount sh -ec 'mount --bind "+files+"/hosts /etc/hosts; "+echoesAs(name, options)+"'")
	}
	for _, m := range []machine{site, hub} {
		contains(t, m.run(t, "sheaf doctor"), "sheaf, can access its files")
	}
}

// A hub is set up in one container, and runs in another that has only the volume.
func TestCloudBrokerInTheImage(t *testing.T) {
	n := newNode(t)
	site, files, tun := n.addSite(), startCloudBroker(t, n.shell), readService(t, "tun", "")
	setup := n.newContainer(tun, n.work+"/none")
	write(t, setup.root+"/etc/hosts", cloudHosts) // A container engine provides this file.
	run(t, "cp", "-r", files, setup.root+"/srv")
	create := setup.sheaf + cloudInit + " --endpoint 192.0.2.1"
	contains(t, n.run(t, "! "+create+" 2>&1"), "unknown authority", "--broker-ca")
	contains(t, n.run(t, create+" --broker-ca /srv/ca.crt"), "requires a client certificate")
	token := n.run(t, setup.sheaf+" invite plant"+identityFlags("pump"))

	hub := n.newContainer(tun, setup.volume)
	write(t, hub.root+"/etc/hosts", cloudHosts)
	background(t, append(n.shell, "exec "+hub.sheaf+" up")...)
	n.await(t, hub.sheaf+" status")
	n.runService(site, readService(t, "forward", token), n.work+"/none")
	site.await(t, "ss -ltn | grep :1883")
	site.run(t, echoesAs("pump", "-h 127.0.0.1"))

	run(t, "cp", "-r", files, hub.root+"/srv")
	n.run(t, hub.sheaf+" identity renew plant"+identityFlags("valve"))
	site.run(t, echoesAs("valve", "-h 127.0.0.1"))
	if stored := run(t, "ls", hub.volume+"/peers.identities"); len(strings.Fields(stored)) != 1 {
		t.Errorf("the volume has the identity files %q", stored)
	}
}
