//go:build linux

package tls

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/deployment"
	"sheaf/engine/status"
)

// retainedSettings is the number of messages that a device gets when it subscribes. Together they exceed its buffer.
const retainedSettings = 40

// A device is the program in testdata/device with one TLS library. It connects twice.
type device struct {
	library, version string
	// buffer is the most application data that the device can hold in one record.
	buffer int
	// resumes is set if the library resumes with a ticket, as a gateway requires.
	resumes bool
	// staysEncrypted is set if the device asks for records that are shorter than the broker's chain.
	staysEncrypted bool
}

var devices = []device{
	{library: "mbedtls", version: "1.2", buffer: 4096, resumes: true},
	{library: "openssl", version: "1.2", buffer: 4096, resumes: true},
	{library: "openssl", version: "1.3", buffer: 4096, resumes: true},
	{library: "bearssl", version: "1.2", buffer: 4096},
	{library: "bearssl", version: "1.2", buffer: 1024, staysEncrypted: true},
}

var linkerFlags = map[string]string{"mbedtls": "-lmbedtls -lmbedx509 -lmbedcrypto", "bearssl": "-lbearssl", "openssl": "-lssl -lcrypto"}

// A deviceLab has the devices' programs in its directory.
type deviceLab struct{ *deployment.Lab }

func newDeviceLab(t *testing.T, build deployment.SiteBuild) deviceLab {
	l := deviceLab{deployment.New(t, deployment.Setup{Build: build, IP: deployment.OverIPv4})}
	for library, flags := range linkerFlags {
		l.Plant.LAN.Sh(fmt.Sprintf("cd e2e/tls/testdata/device && gcc -std=gnu2x -Wall -Wextra -o %s device.c %s.c %s", filepath.Join(l.Dir, library), library, flags))
	}
	if t.Failed() {
		t.FailNow()
	}
	return l
}

// retainSettings stores one message of 3 kB and many short ones, each of which the broker sends in a record of its own.
func (l deviceLab) retainSettings(broker string) {
	for i := range retainedSettings {
		size := 200
		if i == 0 {
			size = 3000
		}
		l.Hub.Run("mosquitto_pub", "-h", broker, "-q", "1", "-r", "-t", fmt.Sprint("settings/", i), "-m", fmt.Sprintf("%0*d", size, i))
	}
}

// A deviceServer says where the devices connect, and what they expect there.
type deviceServer struct {
	address, name string
	authority     string // authority is the path of a PEM file at the site.
}

// fetch runs a device, which must get its settings in both connections.
func (l deviceLab) fetch(d device, s deviceServer) {
	l.T.Helper()
	authority := filepath.Join(l.Dir, "ca.der")
	l.Plant.Sh("openssl x509 -outform der -in " + s.authority + " -out " + authority)
	out, err := l.Plant.LAN.Try(filepath.Join(l.Dir, d.library), s.address, s.name, authority, d.version, fmt.Sprint(d.buffer), fmt.Sprint(retainedSettings))
	if err != nil || d.resumes && out != "new\nresumed\n" {
		l.T.Errorf("%+v at %s: %v\n%s", d, s.address, err, out)
	}
}

// awaitAdopted waits until the hub has counted so many connections that ended at the site, and so many that stayed
// encrypted because of their short records. It may have counted no others.
func (l deviceLab) awaitAdopted(atSite, encrypted uint64) {
	l.T.Helper()
	lab.Eventually(l.T, lab.HangGuard, func() string {
		got := l.Hub.Status().Adopted[0]
		isRight := got.TLSAtSites == atSite && len(got.TLSAtHub) == 0 && len(got.TLSEncrypted) <= 1 && withShortRecords(got) == encrypted
		return lab.MissingUnless(isRight, fmt.Sprintf("want %d connections at the site and %d encrypted ones, got %+v", atSite, encrypted, got))
	})
}

func withShortRecords(s status.AdoptedServer) (connections uint64) {
	for reason, n := range s.TLSEncrypted {
		if strings.Contains(reason, "fragment length") {
			connections += n
		}
	}
	return connections
}

// Devices that work against their broker keep working after its adoption, and their TLS ends at the site if it can.
func TestTLSLibrariesAfterAdoption(t *testing.T) {
	lab.ParallelUnlimited(t)
	for name, build := range map[string]deployment.SiteBuild{"full": deployment.FullBuild, "slim": deployment.SlimBuild} {
		t.Run(name, func(t *testing.T) {
			l := newDeviceLab(t, build)
			chain := l.StartFleet()
			l.retainSettings("127.0.0.1")
			broker := deviceServer{"192.0.2.2", deployment.HubName, chain.Authority}
			for _, d := range devices {
				l.fetch(d, broker)
			}
			l.AdoptFleet(chain.Flags())
			var atSite, encrypted uint64
			for _, d := range devices {
				l.fetch(d, broker)
				if d.staysEncrypted {
					encrypted += 2
				} else {
					atSite += 2
				}
				l.awaitAdopted(atSite, encrypted)
			}
		})
	}
}

// The same devices work at a site that has joined with --tls, whose own certificate they trust.
func TestTLSLibrariesAfterJoinWithTLS(t *testing.T) {
	l := newDeviceLab(t, deployment.FullBuild)
	chain := l.StartRSABroker(l.Hub.LAN, lab.ServerName)
	l.retainSettings("10.2.0.10")
	l.Hub.Sh("echo 10.2.0.10 " + lab.ServerName + " >>/etc/hosts")
	l.InitHub("--broker mqtts://" + lab.ServerName + " --broker-ca " + chain.Authority)
	l.Join(" --subnet 10.1.0.0/24", " --tls")
	for _, d := range devices {
		l.fetch(d, deviceServer{"10.99.0.1", lab.ServerName, "/etc/sheaf/tls-ca.crt"})
	}
}
