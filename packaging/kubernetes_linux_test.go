package packaging

import (
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// kubeconfig takes the server's certificate and the administrator's token.
const kubeconfig = `{apiVersion: v1, kind: Config, current-context: test,
contexts: [{name: test, context: {cluster: test, user: admin}}],
clusters: [{name: test, cluster: {server: "https://192.0.2.1:6443", certificate-authority: %q}}],
users: [{name: admin, user: {token: %q}}]}
`

// startControlPlane runs etcd, the API server and the controllers in a network namespace of their
// own. It returns a shell there in which kubectl works. There are no nodes, so no pod runs.
func startControlPlane(t *testing.T) shell {
	gate(t)
	needNamespaces(t)
	tools, _ := filepath.Abs("../bin/kubernetes/bin")
	t.Setenv("PATH", tools+":"+os.Getenv("PATH"))
	for _, program := range []string{"etcd", "kube-apiserver", "kube-controller-manager", "kubectl"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("needs %s, which make test-packages installs if micromamba is on the PATH", program)
		}
	}
	dir, token := t.TempDir(), rand.Text()
	write(t, dir+"/tokens", token+",admin,1,system:masters\n")
	write(t, dir+"/kubeconfig", fmt.Sprintf(kubeconfig, dir+"/apiserver.crt", token))
	run(t, "openssl", "genrsa", "-out", dir+"/accounts.key", "2048")
	etcd := background(t, "unshare", "--net", "sh", "-ec", `cd "$0"
		ip link set lo up; ip address add 192.0.2.1 dev lo; touch up
		exec etcd --unsafe-no-fsync --log-level error`, dir)
	await(t, "test", "-e", dir+"/up")
	cluster := shell{"nsenter", "--net", "--target", etcd, "env", "-i", "PATH=" + os.Getenv("PATH"), "HOME=" + dir, "KUBECONFIG=" + dir + "/kubeconfig", "sh", "-ec"}
	background(t, append(cluster, `cd; exec kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir . --advertise-address 192.0.2.1 \
		--token-auth-file tokens --service-account-key-file accounts.key --service-account-signing-key-file accounts.key \
		--service-account-issuer test --service-cluster-ip-range 10.2.0.0/24 2>apiserver.log`)...)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(cluster.run(t, "cd; tail -n 20 *.log"))
		}
	})
	cluster.await(t, "kubectl get --raw /readyz")
	background(t, append(cluster, `cd; exec kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 \
		--controllers deployment,replicaset,statefulset,disruption,serviceaccount 2>controllers.log`)...)
	return cluster
}

func TestManifestsOnAPIServer(t *testing.T) {
	cluster := startControlPlane(t)
	const apply = "kubectl -n sheaf apply --validate=strict --warnings-as-errors "
	refused := func(script string) string { return cluster.run(t, "! { "+script+"; } 2>&1") }
	cluster.run(t, `kubectl create namespace sheaf
		kubectl label namespace sheaf pod-security.kubernetes.io/enforce=restricted pod-security.kubernetes.io/warn=restricted`)
	for edit, want := range map[string]string{
		"s/readOnlyRootFilesystem/readOnlyRoot/": "unknown field",
		"s/Escalation: false/Escalation: true/":  "violate PodSecurity",
	} {
		contains(t, refused("sed '"+edit+"' kubernetes/hubs.yaml | "+apply+"--dry-run=server -f -"), want)
	}

	withSecret := cluster.run(t, `sed 's/#- /- /' kubernetes/hubs.yaml | `+apply+"--dry-run=server -o yaml -f -")
	contains(t, withSecret, "secretName: sheaf-adopted-broker")

	// The controllers can create the pods only if they meet the standard.
	cluster.run(t, apply+"-f kubernetes")
	cluster.await(t, `test $(kubectl -n sheaf get pods -o name | wc -l) = 5`)
	for service, pods := range map[string]int{"sheaf-broker": 1, "sheaf-clients": 1, "sheaf-hubs": 3, "sheaf-hubs-metrics": 3} {
		selected := cluster.run(t, fmt.Sprintf(`kubectl -n sheaf get pods -o name -l "$(kubectl -n sheaf get service %s -o go-template='{{range $k, $v := .spec.selector}}{{$k}}={{$v}}{{end}}')"`, service))
		if strings.Count(selected, "pod/"+strings.TrimSuffix(service, "-metrics")) != pods || len(strings.Fields(selected)) != pods {
			t.Errorf("the Service %s selects %q", service, selected)
		}
	}

	const listHubs = "kubectl -n sheaf get pods -l app=sheaf-hubs -o jsonpath='{.items[*].metadata.name}'"
	cluster.run(t, "kubectl -n sheaf scale deployment sheaf-hubs --replicas 4")
	cluster.await(t, "test $("+listHubs+" | wc -w) = 4")
	hubs := strings.Fields(cluster.run(t, listHubs))

	// The test reports the hubs as ready in place of a kubelet. Only one of them may then be evicted.
	cluster.run(t, `for pod in $(`+listHubs+`); do
		kubectl -n sheaf patch pod $pod --subresource status -p '{"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}'
	done`)
	cluster.await(t, `test "$(kubectl -n sheaf get pdb sheaf-hubs -o jsonpath={.status.disruptionsAllowed})" = 1`)
	evict := func(pod string) string {
		return fmt.Sprintf(`echo '{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": %q}}' |
			kubectl create --raw /api/v1/namespaces/sheaf/pods/%[1]s/eviction -f -`, pod)
	}
	cluster.run(t, evict(hubs[0]))
	contains(t, refused(evict(hubs[1])), "disruption budget")

	// An update creates all new pods, and keeps the old ones while none of the new ones is ready.
	cluster.run(t, "kubectl -n sheaf rollout restart deployment sheaf-hubs")
	cluster.await(t, "test $("+listHubs+" | wc -w) = 8")
	contains(t, cluster.run(t, listHubs), hubs[1:]...)
}
