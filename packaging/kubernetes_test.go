package packaging

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"
)

// A pod has only those fields of a PodSpec that the standard "restricted" leaves free, or
// that parseManifest looks at. Any other, such as hostNetwork, hostPath or privileged, is an error.
type pod struct {
	Token    bool `yaml:"automountServiceAccountToken"`
	Security struct {
		NonRoot bool                  `yaml:"runAsNonRoot"`
		User    int                   `yaml:"runAsUser"`
		Group   int                   `yaml:"runAsGroup"`
		FSGroup int                   `yaml:"fsGroup"`
		Seccomp struct{ Type string } `yaml:"seccompProfile"`
	} `yaml:"securityContext"`
	Containers [1]struct {
		Name, Image string
		Resources   any
		Env         []struct{ Name, Value string }
		Ports       []struct {
			Name, Protocol string
			Port           int `yaml:"containerPort"`
		}
		Live     probe `yaml:"livenessProbe"`
		Ready    probe `yaml:"readinessProbe"`
		Security struct {
			Escalation   *bool `yaml:"allowPrivilegeEscalation"`
			ReadOnly     bool  `yaml:"readOnlyRootFilesystem"`
			Capabilities struct{ Drop []string }
		} `yaml:"securityContext"`
		Mounts []struct {
			Name string
			Path string `yaml:"mountPath"`
		} `yaml:"volumeMounts"`
	}
	Volumes []struct {
		Name      string
		ConfigMap any `yaml:"configMap"`
		EmptyDir  any `yaml:"emptyDir"`
		Secret    struct {
			Name string `yaml:"secretName"`
			Mode uint32 `yaml:"defaultMode"`
		}
	}
}

type probe struct {
	Get struct{ Path, Port string } `yaml:"httpGet"`
}

// parseManifest returns the gateway's configuration and its pod, if that is within the Pod
// Security Standard "restricted".
func parseManifest(text string) (config string, p pod, err error) {
	var doc struct { // the ConfigMap, and then the Deployment
		API            string `yaml:"apiVersion"`
		Kind, Metadata any
		Data           map[string]string
		Spec           struct {
			Replicas, Strategy, Selector any
			Template                     struct {
				Metadata struct{ Labels any }
				Spec     pod
			}
		}
	}
	dec := yaml.NewDecoder(strings.NewReader(text))
	dec.KnownFields(true)
	err = errors.Join(dec.Decode(&doc), dec.Decode(&doc), dec.Decode(new(any)))
	p = doc.Spec.Template.Spec
	switch c := p.Containers[0].Security; {
	case err != nil:
	case !p.Security.NonRoot || p.Security.User == 0:
		err = errors.New("it may be root")
	case p.Security.Seccomp.Type != "RuntimeDefault":
		err = errors.New("it has no seccomp profile")
	case c.Escalation == nil || *c.Escalation:
		err = errors.New("it may gain privileges")
	case !slices.Contains(c.Capabilities.Drop, "ALL"):
		err = errors.New("it keeps capabilities")
	}
	return doc.Data["sheaf.toml"], p, err
}

func TestManifestsAreRestricted(t *testing.T) {
	for _, end := range []string{"clients", "broker"} {
		text := read(t, "kubernetes/"+end+".yaml")
		if _, _, err := parseManifest(text); err != nil {
			t.Errorf("%s: %v", end, err)
		}
		for right, wrong := range map[string]string{
			"runAsNonRoot: true": "", "runAsUser: 65532": "runAsUser: 0", "RuntimeDefault": "Unconfined",
			"allowPrivilegeEscalation: false": "", "[ALL]": "[NET_RAW]", "drop:": "add: [NET_ADMIN], drop:",
			"emptyDir": "hostPath", "containerPort": "hostPort", "readOnlyRootFilesystem": "privileged",
			"automountServiceAccountToken: false": "hostNetwork: true",
		} {
			if _, _, err := parseManifest(strings.Replace(text, right, wrong, 1)); err == nil {
				t.Errorf("%s passes with %q for %q", end, wrong, right)
			}
		}
	}
}
