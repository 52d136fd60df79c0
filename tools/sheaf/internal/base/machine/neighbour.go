package machine

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
	"sheaf/internal/base/lazyregexp"
	"sheaf/tunnel"

	"sheaf/engine/host/hostnet"
)

// A Neighbour is another configuration on the host.
type Neighbour struct {
	File    string
	Gateway *Gateway // Gateway is nil if the configuration is invalid.
	// used has the resolved paths that the configuration names or implies.
	used map[string]bool
	// runner is set if only that process has shown the configuration. It may have other files at the same paths.
	runner *Runner
	// hasOwnNetwork is set if that process has its own ports, interfaces and sysctls.
	hasOwnNetwork bool
}

// These read a configuration even if it has a mistake, because its owner still needs its files.
var (
	keyLine     = lazyregexp.New(`(?m)^\s*key\s*=`)
	gatewayLine = lazyregexp.New(`(?m)^\s*(\[\[\s*peer\s*\]\]|\[tun\]|peers_dir\s*=)`)
	quotedValue = lazyregexp.New(`(?m)^[^#\n=]+=\s*(?:"([^"\n]+)"|'([^'\n]+)')`)
)

// Neighbours lists the other configurations on a host.
type Neighbours []Neighbour

// Neighbours returns the other configurations beside a gateway's file or key, in the system's directories, and of
// running gateways.
func (m Machine) Neighbours(file, key string) (all Neighbours) {
	file, _ = filepath.Abs(file) // The caller has read the file.
	candidates := append(configedit.SiblingCandidates(file), Matching(filepath.Dir(key), `.*\.toml`)...)
	for _, pattern := range []string{
		"/etc/*.toml", "/etc/*/*.toml", "/etc/sheaf/*/*.toml", "/usr/local/etc/*.toml", "/usr/local/etc/*/*.toml",
	} {
		found, _ := filepath.Glob(m.Root + pattern) // The patterns are valid.
		candidates = append(candidates, found...)
	}
	runners := map[string]*Runner{}
	for _, r := range m.Runners() {
		if r.sees(r.File, r.File) && !r.runs(file) && !slices.Contains(candidates, r.File) {
			candidates = append(candidates, r.File)
			runners[r.File] = &r
		}
	}
	slices.Sort(candidates)
	for _, other := range slices.Compact(candidates) {
		text := configedit.ReadText(other)
		if IsSameConfig(other, file) || !keyLine().MatchString(text) {
			continue
		}
		n := Neighbour{File: other, used: map[string]bool{}, runner: runners[other]}
		n.hasOwnNetwork = n.runner != nil && !n.runner.sharesNamespace("net")
		n.Gateway, _ = LoadGateway(other, config.Load)
		if n.Gateway != nil || gatewayLine().MatchString(text) || filepath.Dir(other) == filepath.Dir(file) {
			n.findUses(text)
			all = append(all, n)
		}
	}
	return all
}

func (n Neighbour) findUses(text string) {
	used := []string{n.File}
	for _, value := range quotedValue().FindAllStringSubmatch(text, -1) {
		path := value[1] + value[2]
		if !filepath.IsAbs(path) {
			path = filepath.Join(filepath.Dir(n.File), path)
		}
		used = append(used, path, path+".identities")
	}
	if n.Gateway != nil {
		p := n.Gateway.Files()
		used = slices.Concat(used, p.State, p.Sockets, p.Last, p.Dirs, p.Foreign)
	}
	for _, path := range used {
		if path != "" && n.canSee(path) {
			n.used[Resolve(path)] = true
		}
	}
}

// canSee reports whether a path leads the neighbour to the same file as this command.
func (n Neighbour) canSee(path string) bool { return n.runner == nil || n.runner.sees(path, path) }

// MayKeepStateIn reports whether a directory can hold the state of a neighbour.
func (all Neighbours) MayKeepStateIn(dir string) bool {
	return slices.ContainsFunc(all, func(n Neighbour) bool {
		return n.canSee(dir) && (n.Gateway == nil || Resolve(n.Gateway.StateDir()) == Resolve(dir))
	})
}

// Any reports whether a condition holds for a neighbour in this network namespace whose configuration is valid.
func (all Neighbours) Any(holds func(*Gateway) bool) bool {
	return slices.ContainsFunc(all, func(n Neighbour) bool {
		return n.Gateway != nil && !n.hasOwnNetwork && holds(n.Gateway)
	})
}

// MayHaveTUN reports whether a neighbour can have a TUN interface in this network namespace.
func (all Neighbours) MayHaveTUN() bool { return slices.ContainsFunc(all, Neighbour.mayHaveTUN) }

func (n Neighbour) mayHaveTUN() bool {
	return !n.hasOwnNetwork && (n.Gateway == nil || n.Gateway.Config.TUN != nil)
}

// MayOwn reports whether a fallback route can be a neighbour's. Its metric follows from the key, so a neighbour whose
// key is out of this user's reach can own any route.
func (all Neighbours) MayOwn(route hostnet.Entry) bool {
	return slices.ContainsFunc(all, func(n Neighbour) bool {
		key, err := tunnel.LoadKey(configedit.KeyPathOf(n.File))
		isHidden := errors.Is(err, fs.ErrPermission) || errors.Is(err, tunnel.ErrOwner)
		return n.mayHaveTUN() &&
			(isHidden || (err == nil && route.Metric == int(engine.FallbackMetric(key.Fingerprint()))))
	})
}

// UserOf returns a configuration that uses a path, or "". An invalid one also uses the content
// of the directories that it names.
func (all Neighbours) UserOf(path string) string {
	path = Resolve(path)
	dir := filepath.Dir(path)
	for _, n := range all {
		if n.used[path] || (n.Gateway == nil && (n.used[dir] || n.used[filepath.Dir(dir)])) {
			return n.File
		}
	}
	return ""
}
