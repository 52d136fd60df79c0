package mosquitto

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	_ "sheaf/internal/testbed/testenv"
)

const (
	dir     = "/etc/mosquitto/conf.d"
	include = "include_dir " + dir + ";"
)

// configOf writes files, whose lines are separated by semicolons, and reads them. A relative name is in dir.
func configOf(t *testing.T, files map[string]string) *Config {
	root := t.TempDir()
	for name, text := range files {
		if !filepath.IsAbs(name) {
			name = filepath.Join(dir, name)
		}
		name = filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(strings.ReplaceAll(text, ";", "\r\n")), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return Read(root)
}

func addresses(text string) (all []netip.AddrPort) {
	for word := range strings.FieldsSeq(text) {
		all = append(all, netip.MustParseAddrPort(word))
	}
	return all
}

func TestPlan(t *testing.T) {
	const (
		each   = "per_listener_settings true;"
		users  = "allow_anonymous false;password_file /p;acl_file /my acl;"
		tls    = "certfile /c;keyfile /k;"
		local  = "listener 1883 127.0.0.1;"
		tunnel = "listener 1883 10.99.0.1;"
		fresh  = "allow_anonymous false;password_file " + PasswordFile + ";"
		open   = "allow_anonymous true;"
	)
	for name, test := range map[string]struct{ config, at, sockets, want, refusal string }{
		"stock":                       {want: local + tunnel + fresh},
		"only passwords and an ACL":   {config: users, want: local + tunnel},
		"only an ACL":                 {config: "acl_file /a", want: local + tunnel + fresh},
		"only a plugin":               {config: "plugin /dynsec.so;plugin_opt_config_file /j", want: local + tunnel + "allow_anonymous false;"},
		"only per_listener_settings":  {config: each, want: local + open + tunnel + "allow_anonymous false;password_file " + listenerPasswordFile + ";"},
		"anonymous on loopback":       {config: local + open, refusal: "allow_anonymous applies to all"},
		"anonymous in the LAN":        {config: "listener 1883 10.2.0.1;" + open, refusal: "allow_anonymous applies to all"},
		"anonymous on one interface":  {config: "listener 1884;bind_interface eth1;" + open, refusal: "allow_anonymous applies to all"},
		"anonymous in public":         {config: "listener 1883 192.0.2.2;" + open, want: tunnel},
		"global":                      {config: users + local + "listener 8883 # TLS;" + tls, want: tunnel},
		"per listener":                {config: each + local + open + "listener 8883;" + tls + users, want: tunnel + users},
		"per listener, anonymous LAN": {config: each + "listener 1883 10.2.0.1;" + open + "listener 8883;" + tls + users, want: tunnel + users},
		"per listener, only loopback": {config: each + local + open + "acl_file /a", want: tunnel + "acl_file /a;allow_anonymous false;password_file " + listenerPasswordFile + ";"},
		"per listener, two sets":      {config: each + "listener 8883;" + users + "listener 8884;password_file /q", refusal: "different access rules"},
		"open beside private":         {config: each + "listener 8883 10.2.0.1;" + users + "listener 1884;" + open, refusal: "different access rules"},
		"plugin of a listener":        {config: each + "listener 8883;plugin /dynsec.so", refusal: "loaded twice"},
		"named plugin":                {config: "plugin_load d /d.so;listener 8883;plugin_use d;listener_allow_anonymous false", want: tunnel + "plugin_use d;listener_allow_anonymous false;allow_anonymous false;"},
		"mount point":                 {config: users + local + "listener 8883;mount_point a/;use_username_as_clientid true", want: tunnel + "mount_point a/;use_username_as_clientid true;"},
		"two mount points":            {config: users + "listener 8883;mount_point a/;listener 8884;mount_point b/", refusal: "different access rules"},
		"beside WebSockets":           {config: users + "listener 9001;protocol websockets", want: tunnel},
		"for WebSockets":              {config: users + "listener 9001 192.0.2.2;protocol websockets", at: "10.99.0.1:9001", refusal: "uses websockets"},
		"client certificates":         {config: users + local + "listener 8883;" + tls + "require_certificate true", refusal: "by their TLS certificates"},
		"pre-shared keys":             {config: "psk_file /f;listener 8883;psk_hint h", refusal: "by their TLS certificates"},
		"certificates, same port":     {config: "listener 8883 192.0.2.2;" + tls + "require_certificate true", at: "10.99.0.1:8883", want: "listener 8883 10.99.0.1;" + tls + "require_certificate true;"},
		"revoked certificates":        {config: "listener 8883 192.0.2.2;" + tls + "require_certificate true;crlfile /r", at: "10.99.0.1:8883", want: "listener 8883 10.99.0.1;" + tls + "require_certificate true;crlfile /r;"},
		"TLS from another port":       {config: users + "listener 443;" + tls, at: "10.99.0.1:8883", want: "listener 8883 10.99.0.1;" + tls},
		"no TLS to copy":              {config: users + local, at: "10.99.0.1:8883", refusal: "no listener with TLS"},
		"public without TLS":          {config: users + "listener 8883;" + tls, at: "192.0.2.3:1883", refusal: "public address without it"},
		"port and bind_address":       {config: each + "port 8883;bind_address 192.0.2.2;" + tls + users, want: tunnel + users},
		"bind_address alone":          {config: "bind_address localhost;" + users, want: tunnel},
		"all addresses":               {config: "listener 1883;" + users},
		"only IPv4":                   {config: "listener 1883 0.0.0.0;" + users, at: "10.99.0.1:1883 [fd99::1]:1883", want: "listener 1883 fd99::1;"},
		"only the domain IPv6":        {config: "listener 1883;socket_domain ipv6;" + users, want: tunnel},
		"stray option, stopped":       {config: users + "max_connections -1;listener 8883"},
		"stray option, no effect":     {config: users + "max_connections -1;listener 8883", sockets: "0.0.0.0:8883", want: tunnel},
	} {
		if test.at == "" {
			test.at = "10.99.0.1:1883"
		}
		c := configOf(t, map[string]string{MainFile: include, "own.conf": test.config})
		plan, err := c.Plan(Request{At: addresses(test.at), Sockets: addresses(test.sockets)})
		got := strings.Join(append(plan.Lines, ""), ";")
		if got != test.want || (err == nil) != (test.refusal == "") || !strings.Contains(fmt.Sprint(err), test.refusal) {
			t.Errorf("%s: got %q and error %v, want %q and %q", name, got, err, test.want, test.refusal)
		}
	}
}

func TestAListenerEndsWithItsFile(t *testing.T) {
	c := configOf(t, map[string]string{
		MainFile: "listener 1;" + include + "mount_point main/", "B.conf": "listener 3", "a.conf": "listener 2;include_dir /x",
		"c.conf": "port 4;mount_point c/", "d.conf.old": "listener 5", "/x/x.conf": "listener 6",
	})
	var got []string
	for _, l := range c.Listeners(nil) {
		got = append(got, fmt.Sprint(l.Port, l.Options.lines()))
	}
	if want := "[4 [mount_point c/] 1 [mount_point main/] 2 [] 3 []]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

func TestNewFileIsReadLateEnough(t *testing.T) {
	const each = "per_listener_settings true;"
	for want, files := range map[string]map[string]string{
		dir + "/sheaf.conf": {MainFile: include, "Own.conf": each, "x.conf": "listener 1"},
		dir + "/zz.conf":    {MainFile: include, "TLS.conf": each},
		"/late/sheaf.conf":  {MainFile: include + each + "include_dir /late/"},
		"/data/zz.conf":     {MainFile: "include_dir /data", "/data/sheaf.conf": ""},
		"":                  {MainFile: include + each},
	} {
		if got := configOf(t, files).NewFile("sheaf.conf", "zz.conf"); got != want {
			t.Errorf("%q: got %q, want %q", files, got, want)
		}
	}
}

func TestNoPlanFromAnIncompleteConfiguration(t *testing.T) {
	files := map[string]string{MainFile: include}
	for i := range maxFiles - 1 {
		files[fmt.Sprint(i, ".conf")] = ""
	}
	request := Request{At: addresses("10.99.0.1:1883")}
	if _, err := configOf(t, files).Plan(request); err != nil {
		t.Errorf("at the bound: %v", err)
	}
	files["more.conf"] = ""
	for name, files := range map[string]map[string]string{"too many files": files, "unreadable": {MainFile: include, "dir.conf/file": ""}} {
		if plan, err := configOf(t, files).Plan(request); err == nil {
			t.Errorf("%s: got %q", name, plan.Lines)
		}
	}
}

// FuzzPlan checks that a plan's lines are enough, and that they repeat no option that may appear only once.
func FuzzPlan(f *testing.F) {
	f.Add("per_listener_settings true\nlistener 8883\npassword_file /p\n")
	f.Add("password_file /p\nport 1884\n")
	f.Fuzz(func(t *testing.T, text string) {
		c, request := &Config{Options: parse("own", text)}, Request{At: addresses("10.99.0.1:1883")}
		plan, err := c.Plan(request)
		if err != nil {
			return
		}
		added := parse("new", strings.Join(plan.Lines, "\n"))
		if !c.isPerListener() && added.Has("password_file") && c.Options.Has("password_file") {
			t.Errorf("a second password file: %q", plan.Lines)
		}
		c.Options = append(c.Options, added...)
		if again, err := c.Plan(request); err != nil || len(again.Lines) > 0 {
			t.Errorf("after %q: %q, %v", plan.Lines, again.Lines, err)
		}
	})
}
