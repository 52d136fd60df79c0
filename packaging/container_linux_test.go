package packaging

import (
	"errors"
	"fmt"
	"io"
	"runtime"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

// A manifest holds what is needed to run a manifest's pod without Kubernetes.
type manifest struct {
	Data map[string]string // Data comes from the ConfigMap.
	Spec struct{ Template struct{ Spec podSpec } }
}

type podSpec struct {
	Security struct {
		User    int `yaml:"runAsUser"`
		Group   int `yaml:"runAsGroup"`
		FSGroup int `yaml:"fsGroup"`
	} `yaml:"securityContext"`
	Containers []containerSpec
	Volumes    []struct {
		Name   string
		Claim  any `yaml:"persistentVolumeClaim"`
		Secret struct {
			Mode uint32 `yaml:"defaultMode"`
		}
	}
}

type containerSpec struct {
	Args  []string
	Env   []struct{ Name, Value string }
	Ports []struct {
		Name string
		Port int `yaml:"containerPort"`
	}
	Startup probe `yaml:"startupProbe"`
	Live    probe `yaml:"livenessProbe"`
	Ready   probe `yaml:"readinessProbe"`
	Mounts  []struct {
		Name string
		Path string `yaml:"mountPath"`
	} `yaml:"volumeMounts"`
}

// probeCommand returns the command that runs a probe against a pod's address.
func (c containerSpec) probeCommand(p probe, ip string) string {
	ports := map[string]int{}
	for _, port := range c.Ports {
		ports[port.Name] = port.Port
	}
	return fmt.Sprintf("%s http://%s:%d%s", wget, ip, ports[p.Get.Port], p.Get.Path)
}

type probe struct {
	Get struct{ Path, Port string } `yaml:"httpGet"`
}

// readManifest merges the documents of a file.
func readManifest(t *testing.T, name string) (m manifest) {
	dec := yaml.NewDecoder(strings.NewReader(read(t, "kubernetes/"+name+".yaml")))
	for {
		if err := dec.Decode(&m); errors.Is(err, io.EOF) {
			return m
		} else if err != nil {
			t.Fatal(err)
		}
	}
}

// A node runs pods in copies of the image. They share a network namespace with a web server that
// stands in for the broker.
type node struct {
	shell
	t           *testing.T
	work, sheaf string
}

const wget = "timeout 60 busybox wget -Y off -qO- "

func newNode(t *testing.T) *node {
	a := built(t, runtime.GOARCH)
	needNamespaces(t)
	n := &node{t: t, work: t.TempDir(), sheaf: a.binary}
	n.buildah("build", "--isolation", "chroot", "-f", "Containerfile", "-t", "sheaf", a.root)
	contains(t, n.buildah("inspect", "-f", "{{with .OCIv1.Config}}{{.User}} {{.Entrypoint}} {{.Cmd}}{{end}}", "sheaf"), "65532:65532 [/usr/bin/sheaf] [up]")
	write(t, n.work+"/index.html", "from afar")
	server := background(t, "unshare", "--net", "sh", "-ec",
		`ip link set lo up; ip address add 10.2.0.10 dev lo; touch "$0/up"; exec busybox httpd -f -p 10.2.0.10:1883 -h "$0"`, n.work)
	await(t, "test", "-e", n.work+"/up")
	n.shell = shell{"nsenter", "--net", "--target", server, "sh", "-ec"}
	return n
}

func (n *node) buildah(args ...string) string {
	return run(n.t, "buildah", append([]string{"--root", n.work + "/store", "--runroot", n.work + "/run", "--storage-driver", "vfs"}, args...)...)
}

// fingerprint returns the fingerprint of a pod's key, which it creates if necessary.
func (n *node) fingerprint(pod string) string { return run(n.t, n.sheaf, "keygen", n.work+"/"+pod) }

type pod struct {
	// sheaf is the command that runs the program in the pod, and live and ready are its probes.
	sheaf, live, ready string
	mounts             map[string]string // mounts holds the path of each volume on this machine.
}

// start runs a pod as its user, with its volumes as the kubelet makes them. It listens only on ip.
func (n *node) start(m manifest, name, ip, config string) pod {
	t, spec := n.t, m.Spec.Template.Spec
	root, c := n.buildah("mount", n.buildah("from", "--pull-never", "sheaf")), spec.Containers[0]
	p := pod{sheaf: "env", mounts: map[string]string{}}
	key := ""
	for _, mount := range c.Mounts {
		p.mounts[mount.Name] = root + mount.Path
		if mount.Name == "key" {
			key = root + mount.Path + "/key"
		} else {
			run(t, "mkdir", "-p", root+mount.Path)
		}
	}
	write(t, p.mounts["config"]+"/sheaf.toml", strings.NewReplacer(`= ":`, `= "`+ip+":", "0.0.0.0", ip).Replace(config))
	n.fingerprint(name)
	for _, v := range spec.Volumes {
		if v.Name == "key" {
			run(t, "install", "-D", fmt.Sprintf("-m%o", v.Secret.Mode|0o440), fmt.Sprint("-g", spec.Security.FSGroup), n.work+"/"+name, key)
		}
	}
	for _, e := range c.Env {
		p.sheaf += " " + e.Name + "=" + e.Value
	}
	p.sheaf += fmt.Sprintf(" chroot --userspec=%d:%d %s /usr/bin/sheaf", spec.Security.User, spec.Security.Group, root)
	background(t, append(n.shell, "exec "+p.sheaf+" up")...)
	p.live = c.probeCommand(c.Live, ip)
	p.ready = c.probeCommand(c.Ready, ip)
	return p
}

func (n *node) awaitReady(pods ...pod) {
	for _, p := range pods {
		n.await(n.t, p.live+"; "+p.ready+"; "+p.sheaf+" status")
	}
}

// reachesBroker succeeds if a client of the pod at 127.0.0.9 gets an answer through the tunnel.
const reachesBroker = wget + "http://127.0.0.9:1883/ | grep 'from afar'"

func TestPodsInTheImage(t *testing.T) {
	n, broker, clients := newNode(t), readManifest(t, "broker"), readManifest(t, "clients")
	n.awaitReady(
		n.start(broker, "broker", "127.0.0.1", withPeer(broker.Data["sheaf.toml"], n.fingerprint("clients"))),
		n.start(clients, "clients", "127.0.0.9", withPeer(clients.Data["sheaf.toml"], n.fingerprint("broker"))),
	)
	n.await(t, reachesBroker)
}
