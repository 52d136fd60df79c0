package configedit

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"reflect"
	"testing"

	"sheaf/engine/config"
	"sheaf/engine/config/tabledir"
	"sheaf/engine/status"
	"sheaf/tunnel"
)

func TestTruncatedPeerFileIsInvalid(t *testing.T) {
	for _, keys := range []string{fmt.Sprintf("%q", tunnel.Fingerprint{2}), fmt.Sprintf("[%q, %q]", tunnel.Fingerprint{2}, tunnel.Fingerprint{3})} {
		// A stored file may have the keys in this order.
		p, err := config.ParsePeer("b", []byte("version = 1\nallowed = ['10.128.0.0/24']\nfingerprint = "+keys+
			"\nmap = {'192.168.1.0/24' = '10.128.0.0/24'}\nmemory = 100000000\nrate = {packets = 1000}\nreach = ['10.99.0.1:1883']\n"))
		must(t, err)
		dir := t.TempDir()
		main := filepath.Join(dir, ".sheaf.toml")
		writeText(t, main, "key = 'key'\nlisten = ':4747'\npeers_dir = '.'\n[tun]\naddress = '10.99.0.1/16'\n")
		_, err = CreatePeer(dir, p)
		route := status.Route{Prefix: netip.MustParsePrefix("10.77.0.0/16"), Peer: "b"}
		must(t, err, AddRoute(main, route))
		p.Allowed = append(p.Allowed, config.Prefix{Prefix: route.Prefix})
		text := readText(t, tabledir.Path(dir, "b"))
		for n := range len(text) + 1 {
			if cut, err := config.ParsePeer("b", []byte(text[:n])); (err == nil || n == len(text)) && !reflect.DeepEqual(cut, p) {
				t.Fatalf("got %+v, %v from:\n%s", cut, err, text[:n])
			}
		}
	}
}

func TestTruncatedPortFileIsInvalid(t *testing.T) {
	for _, p := range []config.VMPort{
		{Name: "m", At: "stream:/run/m", MAC: "52:54:00:00:00:02", Address: config.Prefixes{{Prefix: netip.MustParsePrefix("10.1.0.12/32")}}},
		{Name: "m", At: "vhost-user-vsock:/run/m", CID: 345},
	} {
		path := filepath.Join(t.TempDir(), "m.toml")
		must(t, AddPort(filepath.Dir(path), &p))
		text := readText(t, path)
		for n := range len(text) + 1 {
			writeText(t, path, text[:n])
			if cut, err := config.LoadPort(path); (err == nil || n == len(text)) && !cut.Same(&p) {
				t.Fatalf("got %+v, %v from:\n%s", cut, err, text[:n])
			}
		}
	}
}
