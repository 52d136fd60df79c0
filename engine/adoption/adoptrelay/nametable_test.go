package adoptrelay

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	_ "sheaf/internal/testbed/testenv"
)

const host = "mqtt.example.net"

// A dns holds the answers for "ip4" and "ip6": addresses, "fails", "hangs", or "" for none.
type dns map[string]string

func (d dns) lookup(ctx context.Context, network, _ string) (all []netip.Addr, _ error) {
	switch d[network] {
	case "":
		return nil, &net.DNSError{Err: "no such host", IsNotFound: true}
	case "hangs":
		<-ctx.Done()
		return nil, ctx.Err()
	case "fails":
		return nil, &net.DNSError{Err: "server misbehaving", IsTemporary: true}
	}
	for text := range strings.FieldsSeq(d[network]) {
		all = append(all, netip.MustParseAddr(text))
	}
	return all, nil
}

func TestAddressesFollowOnlyGoodAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answers := dns{}
		table, _ := openNameTable("", answers.lookup)
		for i, step := range []struct {
			after        time.Duration
			v4, v6, want string
			fault        bool
		}{
			{0, "fails", "fails", "[]", true},
			{0, "192.0.2.1", "2001:db8::1", "[192.0.2.1 2001:db8::1]", false},
			{time.Hour, "hangs", "fails", "[192.0.2.1 2001:db8::1]", true},
			{time.Hour, "", "", "[192.0.2.1 2001:db8::1]", true},
			{time.Hour, "127.0.1.1", "fe80::1", "[192.0.2.1 2001:db8::1]", true},
			{time.Hour, "::ffff:192.0.2.1 127.0.0.1", "fails", "[192.0.2.1 2001:db8::1]", false},
			{addressRetention - 1, "192.0.2.2", "2001:db8::1", "[192.0.2.1 192.0.2.2 2001:db8::1]", false},
			{1, "192.0.2.2", "", "[192.0.2.2 2001:db8::1]", false},
			{addressRetention, "192.0.2.2", "", "[192.0.2.2]", false},
		} {
			time.Sleep(step.after)
			answers["ip4"], answers["ip6"] = step.v4, step.v6
			table.Refresh(t.Context(), []string{host})
			if got, err := table.Addresses(host); fmt.Sprint(got) != step.want || (err != nil) != step.fault || table.IsNew(host) {
				t.Errorf("step %d: got %v, %v", i, got, err)
			}
		}
	})
}

func TestAddressesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answers := dns{}
		table, _ := openNameTable("", answers.lookup)
		for i := range maxNameAddresses + 1 {
			answers["ip4"] = fmt.Sprint("192.0.2.", i+1)
			table.Refresh(t.Context(), []string{host})
			if got, _ := table.Addresses(host); len(got) != min(i+1, maxNameAddresses) || got[0].String() != "192.0.2.1" {
				t.Fatalf("after %d answers: %v", i+1, got)
			}
		}
		time.Sleep(addressRetention)
		table.Refresh(t.Context(), []string{host})
		if got, _ := table.Addresses(host); fmt.Sprint(got) != "["+answers["ip4"]+"]" {
			t.Errorf("the new address has not replaced the expired ones: %v", got)
		}
	})
}

func TestAddressesOutlastARestartWithoutDNS(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state", "names")
	first, _ := openNameTable(path, dns{"ip4": "192.0.2.1"}.lookup)
	first.Refresh(t.Context(), []string{host, "forgotten.example.net"})
	if err := first.Keep([]string{host}); err != nil {
		t.Fatal(err)
	}
	second, err := openNameTable(path, dns{"ip4": "fails", "ip6": "fails"}.lookup)
	if err != nil || second.IsNew(host) || !second.IsNew("forgotten.example.net") {
		t.Fatal(err)
	}
	second.Refresh(t.Context(), []string{host})
	if got, err := second.Addresses(host); fmt.Sprint(got) != "[192.0.2.1]" || err == nil {
		t.Errorf("got %v, %v", got, err)
	}
	if err := second.Keep(nil); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(path); err == nil {
		t.Error("the file outlasts its last name")
	}
}

func FuzzStoredAddresses(f *testing.F) {
	f.Add(`{"version":1,"names":{"mqtt.example.net":["192.0.2.1","127.0.0.1","","fe80::1%eth0"]}}`)
	f.Add(`{"version":2,"names":{"mqtt.example.net":["192.0.2.1"]}}`)
	path := filepath.Join(f.TempDir(), "names")
	f.Fuzz(func(t *testing.T, text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		table, err := openNameTable(path, nil)
		got, _ := table.Addresses(host)
		for i, a := range got {
			if err != nil || !a.IsGlobalUnicast() || i == maxNameAddresses {
				t.Errorf("got %v, %v", got, err)
			}
		}
	})
}
