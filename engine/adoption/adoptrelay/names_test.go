//go:build !slim

package adoptrelay

import (
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/config"
	"sheaf/internal/testbed/certtest"
)

func TestSigningFollowsTheAddressOfTheCertificatesName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca, dir, table := certtest.NewCA(t, "CA"), t.TempDir(), config.Adoption{Server: broker.String()}
		issue := func(hosts ...string) {
			table.Certificate, table.PrivateKey = certtest.Write(t, dir, "broker", ca.Issue(t, certtest.Leaf{Hosts: hosts}))
		}
		issue(brokerName, "localhost")
		r := newIdleRig(t, &config.Config{Adoptions: []config.Adoption{table}})
		resolve := func(name, address string) { r.change(func() { r.dns[name] = address }) }
		want := func(when string, after time.Duration, signs bool) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			if why := r.site.CrossingTLS(); (why == "") != signs {
				t.Errorf("%s, the reason against signing is %q", when, why)
			}
		}
		resolve(brokerName, "192.0.2.3")
		r.adopt(0, broker.String())
		want("at once", 0, true)
		go r.Run(t.Context())
		resolve(brokerName, "192.0.2.4")
		want("after the name has moved", 6*time.Minute, false)
		resolve(brokerName, "192.0.2.3")
		want("after it has returned", lookupInterval, true)
		issue("www.example.net")
		want("after a renewal for another name", 2*lookupInterval, false)
		resolve("www.example.net", "192.0.2.3")
		want("after that name has got the address", lookupInterval, true)
		issue("www.example.net", brokerName)
		want("with both names", lookupInterval, false)
	})
}
