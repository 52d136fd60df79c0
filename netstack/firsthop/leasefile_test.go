//go:build !slim

package firsthop

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	_ "sheaf/internal/testbed/testenv"
)

const storedGuest = `{"version":1,"ports":{"a":{"mac":"52:54:00:12:34:0a","lease":"10.1.0.11","claims":["fd01::11"]}}}`

func withLeaseFile(t *testing.T, text string) Config {
	path := filepath.Join(t.TempDir(), "guests")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return Config{LeaseFile: path}
}

// The file is written at once, so that it also survives a crash. A guest that keeps changing is stored later.
func TestAddressesAreStored(t *testing.T) {
	cfg := Config{LeaseFile: filepath.Join(t.TempDir(), "new", "guests")}
	stored := func() string {
		text, _ := os.ReadFile(cfg.LeaseFile)
		return string(text)
	}
	last := a4
	inLab(t, cfg, func(l *lab) {
		a := l.plug("a", PortConfig{})
		l.wantSent("a", macA, a4, "passed=1")
		l.wantSent("a", macA, a6, "passed=1")
		if stored() != storedGuest {
			t.Errorf("stored %s", stored())
		}
		for range saveBurst {
			last = last.Next()
			a.setUp(true)
			l.wantSent("a", macA, last, "passed=1")
		}
		if strings.Contains(stored(), last.String()) {
			t.Error("the writes are not limited")
		}
	})
	if !strings.Contains(stored(), last.String()) {
		t.Errorf("stored at the end: %s", stored())
	}
}

func TestRestart(t *testing.T) {
	for name, test := range map[string]func(*lab){
		"a silent guest keeps its addresses": func(l *lab) {
			l.plug("b", PortConfig{})
			l.wantSent("b", macB, a4, "spoofed.ipv4=1")
			l.dhcp("b", discover(macB, a4.String()))
			l.plug("a", PortConfig{})
			for _, a := range []netip.Addr{a4, a6, autoconfigured(l.prefix6, macA)} {
				l.wantReached("a", macA, a)
			}
		},
		"the configuration wins": func(l *lab) {
			l.plug("a", PortConfig{})
			l.plug("b", PortConfig{MAC: macA[:], Addresses: testGuest})
			l.wantReached("b", macA, a4)
			l.wantSent("a", macB, b4, "passed=1")
		},
		"the port has been renamed": func(l *lab) {
			l.plug("b", PortConfig{})
			l.wantSent("b", macA, a4, "passed=1")
		},
		"the port never returns": func(l *lab) {
			l.plug("b", PortConfig{})
			time.Sleep(leaseTime - time.Second)
			l.wantSent("b", macB, a4, "spoofed.ipv4=1")
			synctest.Sleep(time.Second)
			l.wantSent("b", macB, a4, "passed=1")
		},
	} {
		t.Run(name, func(t *testing.T) { inLab(t, withLeaseFile(t, storedGuest), test) })
	}
}

func TestUnusableLeaseFileIsIgnored(t *testing.T) {
	for _, text := range []string{
		storedGuest[:40],
		strings.Replace(storedGuest, ":1,", ":2,", 1),
		storedGuest + strings.Repeat(" ", maxLeaseFile+1-len(storedGuest)),
		`{"version":1,"ports":{"a":{"lease":"10.9.0.11","claims":["fd09::11","10.1.0.5","fd01::1"]}}}`,
		`{"version":1,"ports":{"a":{"lease":"10.1.0.1","mac":"ff:ff:ff:ff:ff:ff"}}}`,
	} {
		inLab(t, withLeaseFile(t, text), func(l *lab) {
			l.plug("a", PortConfig{})
			if got := l.addresses("a"); got != "" {
				t.Errorf("%.100s gives the port %s", text, got)
			}
		})
	}
}

func TestLeaseFileBounds(t *testing.T) {
	longest := []netip.Addr{netip.MustParseAddr("fd01:1111:2222:3333:4444:5555:6666:7777")}
	for _, tt := range []struct {
		ports, claims int
		isValid       bool
	}{{maxNames, maxClaims, true}, {maxNames + 1, 0, false}, {1, maxClaims + 1, false}} {
		ports := map[string]binding{}
		for i := range tt.ports {
			ports[fmt.Sprintf("%0255d", i)] = binding{macA, a4, slices.Repeat(longest, tt.claims)}
		}
		text, _ := json.Marshal(storedBindings{leaseFileVersion, ports})
		if _, err := parseBindings(text); (err == nil) != tt.isValid || len(text) > maxLeaseFile {
			t.Errorf("%+v: %d bytes, %v", tt, len(text), err)
		}
	}
}

func FuzzLeaseFile(f *testing.F) {
	f.Add(storedGuest)
	f.Fuzz(func(t *testing.T, text string) {
		inLab(t, withLeaseFile(t, text), func(l *lab) {
			l.plug("a", PortConfig{})
			l.plug("b", PortConfig{})
			for _, p := range l.Ports() {
				for _, a := range p.Addresses {
					if name, _ := l.Name(a); name != p.Name || !l.inPrefix(a) {
						t.Errorf("port %s has %v, which is routed to %q", p.Name, a, name)
					}
				}
			}
		})
	})
}
