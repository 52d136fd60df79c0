//go:build linux

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/deployment"
	"sheaf/e2e/internal/lab/userhost"
	"sheaf/engine/status"
)

const sdkDir = "e2e/testdata/sdks"

// joinCloudWithTLS follows the guide's steps for certificates, with the changes that it describes for devices that
// need TLS. It applies what join prints to the site's host, and returns the path of the devices' CAs there.
func joinCloudWithTLS(t *testing.T, l *deployment.Lab, first deployment.CloudIdentity, others ...deployment.CloudIdentity) (cas string) {
	l.RequireProgram("sudo", "sudo")
	l.Cloud.PublishTo(l.Hub, "10.2.0.10")
	l.Hub.Sh(fmt.Sprintf("cp %s device.pem.crt && cp %s private.pem.key", first.Certificate, first.Key))
	var steps []instruction
	for _, step := range instructions(pageSection(lab.RepositoryFile(t, "docs/cloud.md"), "With a certificate, as at AWS")) {
		switch {
		case strings.Contains(step.text, "sheaf invite"):
			for _, id := range others {
				step.text += " --certificate " + id.Certificate + " --key " + id.Key
			}
		case strings.Contains(step.text, "sheaf join"):
			step.text += " --tls"
		case strings.HasPrefix(step.text, "mosquitto_pub"): // It has no certificate.
			continue
		}
		steps = append(steps, step)
	}
	said := followSteps(t, map[string][]*userhost.Host{"the hub": {l.Hub}, "the site": {l.Plant}}, steps)
	l.Plant.AwaitSplit("plant-7")
	printed := regexp.MustCompile(`(?s)\n +(\S+tls-ca\.crt)\n.*/etc/hosts:\n +([^\n]+)`).FindStringSubmatch(said)
	if printed == nil {
		t.Fatalf("join has printed no CA or no hosts line:\n%s", said)
	}
	cas = "/run/device-cas.pem"
	l.Plant.Sh(fmt.Sprintf("cat %s %s >%s && echo '%s' >>/etc/hosts", l.Cloud.WriteCA(), printed[1], cas, printed[2]))
	return cas
}

// TestProviderSDKs connects the providers' own SDKs. Its hosts have no route out of the lab.
func TestProviderSDKs(t *testing.T) {
	l := deployment.New(t, deployment.Setup{IP: deployment.OverIPv4})
	if _, err := exec.LookPath("node"); err != nil {
		t.Fatalf("the SDKs need Node.js 26, which nodejs.org and conda-forge have: %v", err)
	}
	if _, err := os.Stat(lab.RepositoryPath(sdkDir + "/node_modules")); err != nil {
		t.Fatalf("the SDKs are not installed; run tools/ci/prepare.sh sdks: %v", err)
	}
	l.Cloud = deployment.StartProvider(l.Hub.LAN)
	centre := l.Cloud.Application().Connect("centre", nil)
	centre.SubscribeTo("devices/#")
	aws, azure := l.Cloud.Register("aws"), l.Cloud.Register("azure-x509")
	cas := joinCloudWithTLS(t, l, aws, azure)

	for _, device := range []struct{ kind, id, login string }{
		{"aws", "aws-8883", aws.Certificate + " " + aws.Key + " 8883"},
		{"aws", "aws-443", aws.Certificate + " " + aws.Key + " 443"},
		{"azure-x509", "azure-x509", azure.Certificate + " " + azure.Key},
		{"azure-sas", "azure-sas", deployment.CloudSharedKey},
	} {
		l.Plant.Sh(strings.Join([]string{"node", sdkDir + "/device.js", device.kind, device.id, cas, device.login}, " "))
		if t.Failed() {
			t.FailNow()
		}
		centre.Want(device.id)
		// The devices also trust the provider, so they would work with TLS that is not decrypted.
		wasDecrypted := func(c status.Client) bool { return c.ID == device.id && c.Login == status.LoginAccepted }
		if clients := l.Hub.Status().Peers[0].Clients; !slices.ContainsFunc(clients, wasDecrypted) {
			t.Errorf("the hub has not seen the login of %s: %+v", device.id, clients)
		}
	}
	for _, h := range []*userhost.Host{l.Hub, l.Plant} {
		h.WantOutput("sheaf doctor", "ok +reachability.*exit 0")
	}
}

// At a site that has joined with --tls, only a client with the device's key can use the site's single identity.
func TestStrictIdentitiesAndBridge(t *testing.T) {
	l := deployment.New(t, deployment.Setup{IP: deployment.OverIPv4})
	l.Cloud = deployment.StartProvider(l.Hub.LAN)
	centre := l.Cloud.Application().Connect("centre", nil)
	centre.SubscribeTo("site/#")
	id := l.Cloud.Register("plant-7")
	cas := joinCloudWithTLS(t, l, id)

	const publish = "timeout 20 mosquitto_pub -q 1 -t x -m x -i plant-7-guest -h broker.example.com"
	l.Plant.WantOutput(publish, "exit [^0]")
	l.Plant.WantOutput(publish+" -p 8883 --cafile "+cas, "exit [^0]")
	l.Hub.WantOutput("sheaf doctor", "presented no certificate, and plant-7 has strict_identities")

	l.Plant.Follow("sudo sheaf bridge --install --certificate " + id.Certificate + " --key " + id.Key)
	l.Plant.WantOutput("sheaf doctor", "ok +bridge")
	device := userhost.BrokerAccess{Host: l.Plant, From: "127.0.0.1", Broker: "127.0.0.1:1883", User: "device"}.Connect("sensor", nil)
	device.Send("site/plant-7/sensor", 1, "reading")
	centre.Want("reading")
}
