package compat

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// checkLogs requires next to judge a broker's export as old does. Every sixth record is a login instead of a message.
func checkLogs(t *testing.T, old, next *build) []string {
	var records strings.Builder
	for i := range 200 {
		fields := fmt.Sprintf(`"event":"message.publish","topic":"plant/%d/power","payload":"%d W"`, i%5, i*37%900)
		if i%6 == 5 {
			fields = `"event":"client.connected"`
		}
		fmt.Fprintf(&records, `{"timestamp":%d,"clientid":"meter-%d",%s}`+"\n", 1767225600+i, i%5, fields)
	}
	log := writeFile(t, t.TempDir(), "export.jsonl", records.String())
	observe := func(b *build) set {
		out, err := b.sheaf("replay", "--json", log)
		must(t, err)
		facts := set{}
		if strings.Contains(out, `"verdict":`) {
			facts["the verdict"] = true
		}
		if _, err := b.sheaf("replay", "--check", log); err == nil {
			facts["replay --check"] = true
		}
		return facts
	}
	return observe(old).missingFrom(observe(next))
}

// onFreshHost runs a script on a host without sheaf's files, whose only network is loopback. Its processes end with the script.
func onFreshHost(t *testing.T, script string, args ...string) (string, error) {
	const mounts = `for dir in /etc /run /var/lib; do mount -t tmpfs -o mode=755 none $dir; done; `
	launcher := strings.Fields("--map-root-user --mount --net --pid --fork --kill-child --mount-proc sh -ec")
	if _, err := run(t.Context(), "", "unshare", append(launcher, mounts)...); err != nil {
		t.Skipf("needs user namespaces: %v", err)
	}

	ctx, cancel := context.WithTimeout(t.Context(), hangGuard)
	defer cancel()
	return run(ctx, "", "unshare", slices.Concat(launcher, []string{mounts + script}, args)...)
}

// checkNewSetups requires old to accept, without a warning, the hubs and sites that next sets up. Users can then roll those back too.
func checkNewSetups(t *testing.T, old, next *build) []string {
	// The script's arguments are the two programs, and the flags of init, invite and join.
	const script = `ip link set lo up; ip address add 192.0.2.2/32 dev lo; hub="-c /etc/hub/sheaf.toml"
		"$1" init $hub --endpoint 192.0.2.2 $2 >&2
		if [ -n "$3" ]; then
			"$1" up $hub >&2 &
			until "$1" status $hub --json | grep -q fingerprint; do sleep 0.1; done
			"$1" join "$("$1" invite plant $hub $3)" --timeout 10s $4 >&2 || true # No broker answers its check.
			kill $!; wait
			"$0" up --check 2>&1
		fi
		"$0" up --check $hub 2>&1`
	var breaks report
	for _, flags := range [][]string{
		{"--metered --subnet 10.2.0.0/24", "", ""},
		{"--broker", "", ""},
		{"--userspace --metered --broker", "--subnet 192.168.1.0/24 --map 10.77.0.0/16", ""},
		{"--userspace --broker", "--uses 2", "--forward 1884"},
		{"--userspace --broker", "--subnet 10.7.0.0/24", "--vm"},
		{"--userspace --metered --broker mqtts://broker.example.com --no-check", "--uses 1", "--tls"},
	} {
		out, err := onFreshHost(t, script, append([]string{old.program, next.program}, flags...)...)
		if err != nil || strings.Contains(strings.ToLower(out), "warn") {
			breaks.add(fmt.Sprintf("%q", flags), errors.Join(errors.New(out), err))
		}
	}
	return breaks
}

// checkInit requires next to create the files that old creates for a host's only gateway, whose file is not the service's.
func checkInit(t *testing.T, old, next *build) []string {
	observe := func(b *build) set {
		out, err := onFreshHost(t, `"$0" init -c /etc/sheaf/hub.toml --endpoint 192.0.2.2 >&2; ls -d /etc/sheaf/*`, b.program)
		must(t, err)
		files := set{}
		for path := range strings.FieldsSeq(out) {
			files[path] = true
		}
		return files
	}
	return observe(old).missingFrom(observe(next))
}

// checkRootless requires an ordinary user's gateway to start without the key control, and to carry traffic.
// The other build's commands must find that gateway.
func checkRootless(t *testing.T, old, next *build) []string {
	var breaks report
	for _, h := range handovers(old.withoutRoot(t), next.withoutRoot(t)) {
		p := newPair(t, old, next, "plain")
		p.edit(t, "hub", `control = "hub.sock"`, "")
		h.writer.own(t, p.dir)
		hub := p.startAt(t, h.writer, "hub", p.path("hub.toml.sock"))
		site, err := p.connect(t, h.reader)
		breaks.add(h.name+": traffic", err)
		_, err = h.reader.sheaf("reload", "-c", p.path("hub.toml"))
		breaks.add(h.name+": a command", err)
		site.stop()
		hub.stop()
	}
	return breaks
}
