//go:build linux

package bridge

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"sheaf/internal/testbed/certtest"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
	"sheaf/tools/sheaf/internal/hostsetup"
	"sheaf/tools/sheaf/internal/mosquitto"
)

const (
	siteFile  = "/etc/sheaf/sheaf.toml"
	installed = "/etc/mosquitto/conf.d/sheaf-bridge.conf"
	debian    = "persistence true\npersistence_location /var/lib/mosquitto/\ninclude_dir /etc/mosquitto/conf.d\n"
	tun       = "[tun]\naddress = '10.99.0.2/32'\n"
)

// files maps the paths of a host's files to their contents. Other keys are commands with their outputs.
type files map[string]string

// A fixture is a site without a service manager, so that --install ends after it has written the files.
type fixture struct {
	*testing.T
	host  *hostsetup.Host
	stdin io.Reader
}

func siteConfig(mode, brokers, managed string) string {
	return fmt.Sprintf("%s\n%v\nkey = 'key'\ncontrol = 'off'\n%s\n[[peer]]\nname = 'hub'\nendpoint = 'hub.test:4747'\nfingerprint = 'FINGERPRINT'\n"+
		"allowed = ['10.99.0.1', '10.2.0.0/24', 'fd00::1']\n", "# The hub calls this site plant-7.", clitest.JoinComment("", brokers, managed), mode)
}

func newFixture(t *testing.T, changes files) *fixture {
	all := files{siteFile: siteConfig(tun, "10.2.0.10:1883", ""), "/pw": "a #b\r\n", "/proc/net/tcp": "", "mosquitto -h": "mosquitto version 2.0.13"}
	maps.Copy(all, changes)
	f := &fixture{T: t, host: &hostsetup.Host{Root: t.TempDir()}, stdin: strings.NewReader("")}
	f.host.Run = func(_ context.Context, command string) (string, error) {
		return all[command], nil
	}
	f.host.LookupIP = func(context.Context, string, string) ([]netip.Addr, error) { return nil, errors.New("no DNS") }
	fingerprint := clitest.NewKey(t, filepath.Join(t.TempDir(), "key"))
	me, err := user.Current()
	clitest.Must(t, err)
	for name, text := range all {
		if strings.HasSuffix(name, "mosquitto.conf") || strings.HasSuffix(name, "generated.conf") {
			text = "user " + me.Username + "\n" + text
		}
		if name[0] == '/' {
			clitest.Must(t, os.MkdirAll(filepath.Dir(f.path(name)), 0o755))
			clitest.WriteText(t, f.path(name), strings.ReplaceAll(text, "FINGERPRINT", fingerprint))
		}
	}
	return f
}

func (f *fixture) path(name string) string { return filepath.Join(f.host.Root, name) }

func (f *fixture) read(name string) string { return clitest.ReadText(f.T, f.path(name)) }

// run checks the exit code, and returns all output. The word @NAME stands for a file of the host.
func (f *fixture) run(line string, code int, wants ...string) string {
	f.Helper()
	root := &cobra.Command{Use: "sheaf"}
	root.AddCommand(newCommand(func() *hostsetup.Host { return f.host }))
	var out strings.Builder
	args := strings.Fields(strings.ReplaceAll("bridge -c @"+siteFile+" "+line, "@/", f.host.Root+"/"))
	if got := cli.Execute(root, args, f.stdin, &out, &out); got != code {
		f.Errorf("%s: exit code %d, want %d:\n%s", line, got, code, &out)
	}
	clitest.WantWords(f.T, out.String(), wants...)
	return out.String()
}

func (f *fixture) snapshot() files {
	all := files{}
	clitest.Must(f.T, filepath.WalkDir(f.host.Root, func(path string, e fs.DirEntry, err error) error {
		all[path] = ""
		if err == nil && !e.IsDir() {
			all[path] = clitest.ReadText(f.T, path)
		}
		return err
	}))
	return all
}

func TestExampleIsTheOutput(t *testing.T) {
	clitest.GoldenFile(t, "../../../../../examples/store-and-forward.conf", newRouter(t, nil).run("", cli.ExitOK))
}

func TestBroker(t *testing.T) {
	const forward = "address = '10.99.0.2/32'\n[[forward]]\nfrom = 'tcp::1883'\nto = '10.99.0.1:1883'\n"
	for name, c := range map[string]struct {
		config, line string
		code         int
		wants        []string
	}{
		"managed":     {siteConfig(tun, "10.99.0.1:1883", "10.99.0.1:1883"), "", 0, []string{"try_private false", "max_inflight_messages 5", "bridge_max_packet_size 131072"}},
		"both IPs":    {siteConfig(tun, "[fd00::1]:1883 10.99.0.1:1883", ""), "", 0, []string{"address 10.99.0.1:1883"}},
		"IPv6":        {siteConfig(tun, "[fd00::1]:1884", ""), "", 0, []string{"address fd00::1:1884"}},
		"bare IPv6":   {siteConfig(tun, "", ""), "FD00::1", 0, []string{"address fd00::1:1883"}},
		"beside NATS": {siteConfig(tun, "10.99.0.1:4222 10.99.0.1:1883", ""), "", 0, []string{"address 10.99.0.1:1883"}},
		"only NATS":   {siteConfig(tun, "10.99.0.1:4222", ""), "", 2, []string{"usually for NATS"}},
		"NATS URL":    {siteConfig(tun, "", ""), "nats://10.99.0.1", 2, []string{"needs an MQTT broker"}},
		"several":     {siteConfig(tun, "10.2.0.10:1883 10.2.0.11:1883", ""), "", 2, []string{"several brokers", "sheaf bridge 10.2.0.10:1883"}},
		"none":        {siteConfig(tun, "", ""), "", 2, []string{"named no broker"}},
		"elsewhere":   {siteConfig(tun, "", ""), "10.7.0.1", 0, []string{"may not use the tunnel"}},
		"TLS":         {siteConfig(tun, "", ""), "mqtts://broker.test --broker-ca @/pw", 0, []string{"address broker.test:8883", "bridge_cafile /"}},
		"provider":    {siteConfig(tun, "", ""), "a.iot.eu-west-1.amazonaws.com:8883", 0, []string{"bridge_capath", "try_private false"}},
		"account":     {siteConfig(tun, "", ""), "mqtt://u:p@broker.test", 2, []string{"--password-file"}},
		"forward":     {siteConfig(forward, "", "10.99.0.1:1883"), "", 0, []string{"address 127.0.0.1:1883", "listener 1884", "try_private false"}},
		"no forward":  {siteConfig(forward, "", ""), "10.2.0.10", 2, []string{"forwards no port"}},
		"no name":     {"#" + siteConfig(tun, "", "")[10:], "10.2.0.10", 2, []string{"--client-id"}},
		"given name":  {"#" + siteConfig(tun, "", "")[10:], "10.2.0.10 --client-id x", 0, []string{"topic cmd/x/# in 1"}},
		"hub": {
			"listen = ':4747'\npeers_dir = '.'\n" + siteConfig(tun, "", "") + "[enrol]\ndirectory = '.'\nendpoint = 'hub.test:4747'\npool = '10.98.0.0/24'\nroutes = '10.99.0.2'\n",
			"", 2, []string{"configuration of a hub"},
		},
	} {
		t.Run(name, func(t *testing.T) { newFixture(t, files{siteFile: c.config}).run(c.line, c.code, c.wants...) })
	}
}

const install = "--install --device-password-file @/pw"

func TestRepeatedInstallKeepsItsValues(t *testing.T) {
	f := newFixture(t, files{mosquitto.MainFile: debian})
	out := f.run(install+" --user site --password-file @/pw --out a/# --in= --max-size 1MB", cli.ExitFailing, "no working service")
	first := f.snapshot()
	clitest.WantWords(t, f.read(installed), "remote_password a #b #", "topic a/# out 1", "bridge_max_packet_size 1000000", "Another file sets persistence")
	if strings.Contains(out, "a #b") || strings.Contains(f.read(installed), "\npersistence_location") {
		t.Errorf("the password is shown, or an option is repeated:\n%s%s", out, f.read(installed))
	}
	for name, want := range map[string]fs.FileMode{installed: 0o640, mosquitto.DevicePasswordFile: 0o600} {
		if info, err := os.Stat(f.path(name)); err != nil || info.Mode() != want {
			t.Errorf("the file %s is %v, %v, want the mode %v", name, info, err, want)
		}
	}
	f.run("--install", cli.ExitFailing)
	f.run(install, cli.ExitFailing)
	if !maps.Equal(f.snapshot(), first) {
		t.Errorf("the files have changed:\n%s", f.read(installed))
	}
	// The queue keeps its name, and another broker does not get the password.
	if out := f.run("10.2.0.11 --client-id new", cli.ExitOK, "remote_clientid new", "local_clientid local.plant-7"); strings.Contains(out, "a #b") {
		t.Errorf("the password is in:\n%s", out)
	}
}

func TestCertificateUsesTheSitesTLSServer(t *testing.T) {
	const (
		table   = "[split]\n[[tls]]\nserver = ['10.99.0.1:8883']\nto = '10.99.0.1:1883'\ncertificate = 'chain'\nprivate_key = 'k'\nclient_auth = 'request'\n"
		forward = "address = '10.99.0.2/32'\n[[forward]]\nfrom = 'tcp::8883'\nto = '10.99.0.1:8883'\n"
		broker  = "10.99.0.1:1883"
		keyCopy = "/etc/mosquitto/certs/sheaf-bridge.pem"
	)
	ca := certtest.NewCA(t, "devices")
	newFlags := func() string {
		certificate, key := certtest.Write(t, t.TempDir(), "device", ca.Issue(t, certtest.Leaf{Name: "device"}))
		return " --certificate " + certificate + " --key " + key
	}
	newSite := func(mode string) *fixture {
		return newFixture(t, files{siteFile: siteConfig(mode, broker, broker), "/etc/sheaf/chain": "the chain", mosquitto.MainFile: debian})
	}
	newSite(tun).run(newFlags(), 2, "needs a site that has joined with --tls")
	newSite(tun).run("--key k", 2, "both --certificate and --key")
	newSite(tun).run("mqtts://broker.test"+newFlags(), cli.ExitOK, "address broker.test:8883", "device.key")
	newSite(forward+table).run(newFlags(), cli.ExitOK, "address 127.0.0.1:8883", "bridge_insecure true", "try_private false")

	f := newSite(tun + table)
	f.run(install+" --user site", cli.ExitFailing, "add --certificate and --key")
	f.run("--install"+newFlags(), cli.ExitFailing)
	clitest.WantWords(t, f.read(installed), "address 10.99.0.1:8883", "bridge_keyfile "+keyCopy, "remote_username site", "try_private false")
	if info, err := os.Stat(f.path(keyCopy)); err != nil || info.Mode() != 0o640 || f.read("/etc/mosquitto/certs/sheaf-site-ca.pem") != "the chain" {
		t.Errorf("the copies are wrong: %v, %v", info, err)
	}
	first := f.snapshot()
	for _, argument := range []string{"", "10.99.0.1"} {
		f.run("--install "+argument, cli.ExitFailing)
		if !maps.Equal(f.snapshot(), first) {
			t.Errorf("the files have changed:\n%s", f.read(installed))
		}
	}
	f.run("--install"+newFlags(), cli.ExitFailing)
	if f.read(keyCopy) == first[f.path(keyCopy)] {
		t.Error("the certificate was not renewed")
	}
	if out := f.run("10.2.0.11", cli.ExitOK); strings.Contains(out, "bridge_keyfile") {
		t.Errorf("another broker gets the certificate:\n%s", out)
	}
}

func TestInstallFitsTheHost(t *testing.T) {
	const own = "/etc/mosquitto/sheaf.d/sheaf-bridge.conf"
	const uci = "uci -q get mosquitto.@owrt[0].use_uci"
	for name, c := range map[string]struct {
		files            files
		line, file, text string
	}{
		"upstream":      {files{mosquitto.MainFile: "# last line"}, install, mosquitto.MainFile, "# last line\ninclude_dir /etc/mosquitto/sheaf.d\n"},
		"upstream's db": {files{mosquitto.MainFile: "persistence true"}, install, own, "persistence_location /var/lib/mosquitto/"},
		"OpenWrt":       {files{mosquitto.MainFile: "", "/etc/openwrt_release": ""}, install, own, "autosave_interval 300\npersistence_location /etc/mosquitto/sheaf.d/queue/"},
		"UCI":           {files{"/tmp/mosquitto.generated.conf": "include_dir /etc/m", "/etc/mosquitto/x": "", "/etc/openwrt_release": "", uci: "1"}, install, "/etc/m/sheaf-bridge.conf", "listener"},
		"CA bundle":     {files{mosquitto.MainFile: debian, "/etc/ssl/certs/ca-certificates.crt": ""}, install + " mqtts://b.test", installed, "bridge_cafile /etc/ssl"},
		"own listener":  {files{mosquitto.MainFile: debian + "listener 1885\n"}, "--install", installed, "plant-7\n\nset_tcp_nodelay"},
		"other bridge":  {files{mosquitto.MainFile: debian + "connection other\naddress h\n"}, install, installed, "connection sheaf"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, c.files)
			f.run(c.line, cli.ExitFailing, "no working service")
			if text := f.read(c.file); !strings.Contains(text, c.text) {
				t.Errorf("no %q in:\n%s", c.text, text)
			}
			first := f.snapshot()
			f.run(c.line, cli.ExitFailing)
			if !maps.Equal(f.snapshot(), first) {
				t.Error("the second run has changed the files")
			}
		})
	}
}

func TestRefusalChangesNothing(t *testing.T) {
	edited := mosquitto.Recipe{Site: "plant-7", Address: "10.2.0.10:1883"}.Render(mosquitto.Setting{}) + "topic a in 1\n"
	for want, c := range map[string]struct {
		files files
		line  string
	}{
		"apt-get install mosquitto":  {files{"mosquitto -h": ""}, install},
		"opkg install mosquitto-ssl": {files{"mosquitto -h": "", "/etc/openwrt_release": ""}, install},
		"apk add mosquitto-ssl":      {files{"mosquitto -h": "", "/etc/openwrt_release": "", "/usr/bin/apk": ""}, install},
		"2.0 or later":               {files{"mosquitto -h": "mosquitto version 1.6.9"}, install},
		"sheaf did not write it":     {files{installed: ""}, install},
		"has been edited":            {files{installed: edited}, install},
		"already has the bridge":     {files{"/etc/mosquitto/conf.d/old.conf": "connection hub\naddress 10.2.0.10\n"}, install},
		"persistence false":          {files{"/etc/mosquitto/conf.d/z.conf": "persistence false"}, install},
		"exists with other password": {files{mosquitto.DevicePasswordFile: "a:b\n"}, install},
		"access rules of its own":    {files{"/etc/mosquitto/conf.d/z.conf": "allow_anonymous true"}, install},
		"uci set":                    {files{"/etc/openwrt_release": "", "uci -q get mosquitto.@owrt[0].use_uci": "1"}, install},
		"holds no certificate":       {nil, install + " mqtts://b.test --broker-ca @/pw"},
		"combined with --in":         {nil, "--remove --in a"},
		"--yes needs --remove":       {nil, install + " --yes"},
		"move it away and restart":   {files{installed: edited}, "--remove --yes"},
		"no valid filter":            {nil, install + " --out a/#,b+"},
		"--device-password-file":     {nil, "--install"},
		"on one line":                {files{"/pw": "a\nb\n"}, install},
		"is empty":                   {files{"/pw": "\r\n"}, install},
		"needs a user name":          {nil, install + " --password-file @/pw"},
		"ends with a space":          {files{"/pw": "a \n"}, install + " --user u --password-file @/pw"},
	} {
		t.Run(want, func(t *testing.T) {
			all := files{mosquitto.MainFile: debian}
			maps.Copy(all, c.files)
			f := newFixture(t, all)
			before := f.snapshot()
			f.run(c.line, cli.ExitUnusable, want)
			if !maps.Equal(f.snapshot(), before) {
				t.Error("the files have changed")
			}
		})
	}
}

func TestFailedRestartRestoresTheFiles(t *testing.T) {
	f := newFixture(t, files{mosquitto.MainFile: "# mine", "/etc/init.d/mosquitto": "", "/var/lib/x": ""})
	before, query, restarts := f.snapshot(), f.host.Run, 0
	f.host.Run = func(ctx context.Context, command string) (string, error) {
		if command != "/etc/init.d/mosquitto restart" {
			return query(ctx, command)
		}
		restarts++
		if restarts == 1 {
			return "", errors.New("it failed")
		}
		clitest.WriteText(t, f.path("/proc/net/tcp"), "0: 00000000:075B 00000000:0000 0A\n")
		return "", nil
	}
	f.run(install, cli.ExitUnusable, "it failed; mosquitto runs with its earlier files again")
	clitest.WriteText(t, f.path("/proc/net/tcp"), "")
	if after := f.snapshot(); !maps.Equal(after, before) {
		t.Errorf("got %q", after)
	}
}

func TestBrokenServiceLeavesTheRestartToTheUser(t *testing.T) {
	f := newFixture(t, files{mosquitto.MainFile: debian, "/run/systemd/system": "", "systemctl show -P LoadState mosquitto": "loaded"})
	query := f.host.Run
	f.host.Run = func(ctx context.Context, command string) (string, error) {
		if command == "systemctl restart mosquitto" {
			return "", errors.New("it failed")
		}
		return query(ctx, command)
	}
	f.run(install, cli.ExitFailing, "also fails with the earlier files (it failed); restart it yourself")
	clitest.WantWords(t, f.read(installed), "connection sheaf")
}

func TestWarnings(t *testing.T) {
	f := newFixture(t, files{mosquitto.MainFile: debian, "mosquitto -h": "mosquitto version 2.1.2", "/proc/mounts": "a / ext4 rw\ntmpfs /var tmpfs rw\nb /var/li ext4 rw\n"})
	f.run("", cli.ExitOK, "mosquitto 2.1.2 deletes the queue", "/var/lib/mosquitto/ is in memory")
}

func TestOldReleaseSendsSinglyToAManagedBroker(t *testing.T) {
	f := newFixture(t, files{siteFile: siteConfig(tun, "10.99.0.1:1883", "10.99.0.1:1883"), "mosquitto -h": "mosquitto version 2.0.12"})
	f.run("", cli.ExitOK, "one message at a time", "max_qos 1", "max_inflight_messages 1 ")
	if out := f.run("10.2.0.10", cli.ExitOK); strings.Contains(out, "max_qos") || strings.Contains(out, "inflight") {
		t.Errorf("another broker has these limits too:\n%s", out)
	}
}

func TestPrompts(t *testing.T) {
	f := newFixture(t, files{mosquitto.MainFile: debian})
	f.stdin = clitest.Terminal(t, "site\nhub secret\none\ntwo\n\n\ndevice secret\ndevice secret\n")
	out := f.run("--install", cli.ExitFailing, "empty or differ")
	clitest.WantWords(t, f.read(installed), "remote_username site remote_password hub secret #")
	if strings.Contains(out, "secret") || !mosquitto.HasPassword(f.read(mosquitto.DevicePasswordFile), "device", "device secret") {
		t.Errorf("got:\n%s", out)
	}
	f.stdin = clitest.Terminal(t, "\n\n")
	f.run("", cli.ExitOK, "[site]", "[unchanged]", "remote_password hub secret")
}

func TestPrintedPasswordIsNotPublic(t *testing.T) {
	out, err := os.Create(filepath.Join(t.TempDir(), "out"))
	clitest.Must(t, err, out.Chmod(0o644))
	defer out.Close()
	c := &command{Command: new(cobra.Command)}
	c.SetOut(out)
	c.SetErr(io.Discard)
	clitest.Must(t, c.print("secret", true))
	if info, err := out.Stat(); err != nil || info.Mode() != 0o640 {
		t.Errorf("got %v, %v", info, err)
	}
}

func TestFilters(t *testing.T) {
	for line, wants := range map[string][]string{
		"--out a/#,b/+, --in c/#,d": {"$. topic a/# out 1 topic b/+ out 1 topic c/# in 1 topic d in 1"},
		"--out a/b,c/d":             {"one filter with a comma", "topic a/b,c/d out 1"},
		"--out a/b --out a/# --out a/c --out $aws/# --in x --in x": {"$. topic a/# out 1 topic $aws/# out 1 topic x in 1"},
	} {
		if out := newFixture(t, nil).run(line, cli.ExitOK, wants...); strings.Count(out, "x in 1") > 1 {
			t.Errorf("a filter is repeated:\n%s", out)
		}
	}
}

func TestBrokerCAIsCopied(t *testing.T) {
	ca := certtest.NewCA(t, "private").Certificate.Raw
	text := string(certtest.PEM("CERTIFICATE", ca))
	for _, file := range []string{text + string(certtest.PEM("PRIVATE KEY", []byte("secret"))), "\ufeff" + text, string(ca)} {
		f := newFixture(t, files{mosquitto.MainFile: debian, "/home/ca": file})
		f.run(install+" mqtts://b.test --broker-ca @/home/ca", cli.ExitFailing, "no working service")
		f.run("--install", cli.ExitFailing)
		const copied = "/etc/mosquitto/certs/sheaf-broker-ca.pem"
		clitest.WantWords(t, f.read(installed), "bridge_cafile "+copied)
		if f.read(copied) != text {
			t.Errorf("the copy is:\n%s", f.read(copied))
		}
	}
}

func TestTopicsAreRetiredUntilTheBridgeConnects(t *testing.T) {
	f := newFixture(t, files{mosquitto.MainFile: debian})
	for _, in := range []string{"a/#", "b/#", "c/#", "a/#"} {
		f.run(install+" --in "+in, cli.ExitFailing)
	}
	r, err := mosquitto.ParseRecipe(f.read(installed))
	if err != nil || fmt.Sprint(r.In, r.Retired) != "[a/#] [b/# c/#]" {
		t.Errorf("got %+v, %v", r, err)
	}
	clitest.WantWords(t, f.read(installed), "bridge_attempt_unsubscribe true", `topic b/# out 1 "" sheaf/copy/`)
	if hazards := f.host.RecipeHazards(t.Context(), siteFile); len(hazards) != 1 || !strings.Contains(hazards[0].Problem, "b/#, c/#") {
		t.Errorf("got %+v", hazards)
	}
	f.run("--install --client-id other", cli.ExitFailing, `keeps the session of "plant-7"`)
}

func TestOversizedBrokerCAIsRefused(t *testing.T) {
	const line = "mqtts://broker.test --broker-ca "
	f := newFixture(t, files{"/ca": "", mosquitto.MainFile: debian})
	clitest.Must(t, os.Truncate(f.path("/ca"), mosquitto.MaxFileSize))
	f.run(line+"@/ca", cli.ExitOK, "bridge_cafile")
	clitest.Must(t, os.Truncate(f.path("/ca"), mosquitto.MaxFileSize+1))
	for _, flags := range []string{"@/ca", "/dev/zero", "@/ca " + install, "/dev/zero " + install} {
		f.run(line+flags, cli.ExitUnusable, "--broker-ca", "larger than the limit of 1 MiB")
	}
}
