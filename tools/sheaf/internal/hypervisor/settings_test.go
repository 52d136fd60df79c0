package hypervisor

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/engine/config"
	_ "sheaf/internal/testbed/testenv"
	"sheaf/tools/sheaf/internal/base/machine"
)

const mac = "52:54:00:00:00:01"

func TestQEMUArguments(t *testing.T) {
	for _, c := range []struct {
		version, at string
		dial        bool
		want        string
	}{
		{"7.2.22 (Debian)", "vhost-user:/s", false, "path=/s,reconnect=1 "},
		{"9.1.0", "vhost-user:/s", false, "path=/s,reconnect=1 "},
		{"9.2.0", "vhost-user:/s", false, "path=/s,reconnect-ms=1000 "},
		{"9.2.0", "vhost-user:/s", false, mac + ",vectors=0\n"},
		{"10.0.2", "vhost-user:/s", false, mac + "\n"},
		{"", "vhost-user:/s", false, "reconnect-ms=1000 "},
		{"", "vhost-user:/s", false, "QEMU was not found"},
		{"7.2.0", "vhost-user:/s", true, "path=/s,server=on,wait=off "},
		{"7.2.0", "stream:/s", false, "addr.path=/s -device"},
		{"7.2.0", "stream:/s", false, "restart QEMU"},
		{"7.2.0", "stream:/s", true, "addr.path=/s,server=on "},
		{"8.0.0", "stream:/s", false, "addr.path=/s,reconnect=1 "},
		{"7.2.0", "stream:/a,b $c", false, "'stream,id=sheaf-1m,addr.type=unix,addr.path=/a,,b $c' "},
		{"7.2.0", "dgram:/s", false, "local.path=/s.guest,remote.type=unix,remote.path=/s "},
		{"10.1.0", "passt:/s", false, "param=--port,param=/s "},
		{"10.1.0", "vhost-user-vsock:/s", false, "path=/s -device vhost-user-vsock-pci,chardev=sheaf-1m\n"},
	} {
		s := parseVersion("QEMU emulator version " + c.version).Arguments(&config.VMPort{Name: "1m", At: c.at, Dial: c.dial, MAC: mac})
		if got := s.Text + "\n" + strings.Join(s.Notes, "\n"); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func FuzzParseVersion(f *testing.F) {
	f.Add("QEMU emulator version 7.2.22")
	f.Fuzz(func(t *testing.T, text string) {
		if q := parseVersion(text); q != (QEMU{}) && !strings.HasPrefix(text, "QEMU") {
			t.Errorf("got %v", q)
		}
	})
}

func TestLibvirt(t *testing.T) {
	const path = `/a'/><b &"`
	for dial, mode := range map[bool]string{false: "client", true: "server"} {
		s, err := QEMU{}.LibvirtElements(&config.VMPort{At: "vhost-user:" + path, Dial: dial, MAC: "52-54-00-00-00-01"})
		if err != nil {
			t.Fatal(err)
		}
		var domain struct {
			Source struct {
				Path string `xml:"path,attr"`
				Mode string `xml:"mode,attr"`
			} `xml:"devices>interface>source"`
		}
		err = xml.Unmarshal([]byte("<domain>"+s.Text+"</domain>"), &domain)
		if err != nil || domain.Source.Path != path || domain.Source.Mode != mode || !strings.Contains(s.Text, mac) {
			t.Errorf("got %+v and %v from:\n%s", domain, err, s.Text)
		}
	}
}

func TestLibvirtTurnsVectorsOffLikeQEMU(t *testing.T) {
	p := &config.VMPort{Name: "m.1", At: "vhost-user:/s", MAC: mac}
	for _, q := range []QEMU{{}, {7, 2}, {9, 2}, {10, 0}} {
		s, err := q.LibvirtElements(p)
		if err != nil {
			t.Fatal(err)
		}
		var domain struct {
			Alias struct {
				Name string `xml:"name,attr"`
			} `xml:"devices>interface>alias"`
			Override struct {
				Alias string `xml:"alias,attr"`
			} `xml:"override>device"`
		}
		err = xml.Unmarshal([]byte("<domain>"+s.Text+"</domain>"), &domain)
		isOff := strings.HasPrefix(domain.Alias.Name, "ua-") && strings.Contains(s.Text, "name='vectors'")
		if err != nil || domain.Alias.Name != domain.Override.Alias || isOff != strings.Contains(q.Arguments(p).Text, "vectors=0") {
			t.Errorf("%v: got %+v and %v from:\n%s", q, domain, err, s.Text)
		}
	}
}

// machineWith returns a machine that has only the given files.
func machineWith(t *testing.T, files map[string]string) machine.Machine {
	m := machine.Machine{Root: t.TempDir()}
	for path, text := range files {
		if err := os.MkdirAll(filepath.Dir(m.File(path)), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(m.File(path), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return m
}

func TestLibvirtUser(t *testing.T) {
	standard := LibvirtUser(machineWith(t, nil))
	const line = "user = 'vm'\n"
	for text, want := range map[string]string{
		"#user = \"root\"\nswtpm_user = \"tss\"\n":            standard,
		"#  user = \"qemu\"\n\n user=\"guests\" # Changed.\n": "guests",
		"user = \"+107\"": "107",
		line + strings.Repeat("#", maxLibvirtConfig-len(line)):   "vm",
		line + strings.Repeat("#", maxLibvirtConfig-len(line)+1): standard,
	} {
		if got := LibvirtUser(machineWith(t, map[string]string{libvirtConfig: text})); got != want {
			t.Errorf("%.60q: got %q, want %q", text, got, want)
		}
	}
}
