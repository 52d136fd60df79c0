package packaging

import (
	"fmt"
	"runtime"
	"testing"
)

// The two manifests' gateways carry a connection: each in a copy of the image, as its user,
// with its volumes as the kubelet makes them. They share a network that is theirs alone.
func TestPodsInTheImage(t *testing.T) {
	a, work := built(t, runtime.GOARCH), t.TempDir()
	needNamespaces(t)
	buildah := func(args ...string) string {
		return run(t, "buildah", append([]string{"--root", work + "/store", "--runroot", work + "/run", "--storage-driver", "vfs"}, args...)...)
	}
	buildah("build", "--isolation", "chroot", "-f", "Containerfile", "-t", "sheaf", a.root)
	contains(t, buildah("inspect", "-f", "{{with .OCIv1.Config}}{{.User}} {{.Entrypoint}} {{.Cmd}}{{end}}", "sheaf"), "65532:65532 [/usr/bin/sheaf] [up]")

	write(t, work+"/index.html", "from afar")
	server := background(t, "unshare", "--net", "sh", "-ec",
		`ip link set lo up; ip address add 10.2.0.10 dev lo; touch "$0/up"; exec busybox httpd -f -p 10.2.0.10:1883 -h "$0"`, work)
	await(t, "test", "-e", work+"/up")
	network := shell{"nsenter", "--net", "--target", server, "sh", "-ec"}
	const get = "timeout 60 busybox wget -Y off -qO- "

	var checks []string
	for _, end := range []struct{ name, peer, ip string }{{"broker", "clients", "127.0.0.2"}, {"clients", "broker", "127.0.0.3"}} {
		config, p, err := parseManifest(read(t, "kubernetes/"+end.name+".yaml"))
		if err != nil {
			t.Fatal(err)
		}
		root, c := buildah("mount", buildah("from", "--pull-never", "sheaf")), p.Containers[0]
		at := map[string]string{}
		for _, m := range c.Mounts {
			at[m.Name] = root + m.Path
		}
		run(t, a.binary, "keygen", work+"/"+end.name)
		for _, v := range p.Volumes {
			switch {
			case v.ConfigMap != nil:
				path := at[v.Name] + "/sheaf.toml"
				write(t, path, withPeer(config, run(t, a.binary, "keygen", work+"/"+end.peer)))
				run(t, "sed", "-i", fmt.Sprintf(`/^metrics/s/":/"%s:/; s/0\.0\.0\.0/%[1]s/`, end.ip), path)
			case v.Secret.Name != "":
				run(t, "install", "-D", fmt.Sprintf("-m%o", v.Secret.Mode|0o440), fmt.Sprint("-g", p.Security.FSGroup), work+"/"+end.name, at[v.Name]+"/key")
			}
		}
		sheaf := "env"
		for _, e := range c.Env {
			sheaf += " " + e.Name + "=" + e.Value
		}
		sheaf += fmt.Sprintf(" chroot --userspec=%d:%d %s /usr/bin/sheaf", p.Security.User, p.Security.Group, root)
		background(t, append(network, "exec "+sheaf+" up")...)
		checks = append(checks, sheaf+" status")
		ports := map[string]int{}
		for _, port := range c.Ports {
			ports[port.Name] = port.Port
		}
		for _, p := range []probe{c.Live, c.Ready} {
			checks = append(checks, fmt.Sprintf("%s http://%s:%d%s", get, end.ip, ports[p.Get.Port], p.Get.Path))
		}
	}
	network.await(t, get+"http://127.0.0.3:1883/ | grep 'from afar'")
	for _, check := range checks {
		network.await(t, check)
	}
}
