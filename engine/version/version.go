// Package version tells which build of sheaf this is. That says nothing of whom it can talk
// to: wire.Version does.
//
// This package is kept public for compatibility. Package sheaf lists those meant for other programs.
package version

import (
	"cmp"
	"fmt"
	"runtime"
	"runtime/debug"
	"sync"
)

// Number is the version of this source, and of the packages that are made of it.
const Number = "0.4.0"

// commit is set by the Makefile, with the linker's -X, since the go command notes none under
// -buildvcs=false or outside a repository.
var commit string

// A Build describes a program.
type Build struct {
	Version  string `json:"version"`        // Number
	Commit   string `json:"commit"`         // 12 hex digits, with "-dirty" if files were changed since; or "unknown"
	Go       string `json:"go"`             // such as "go1.26.8"
	Platform string `json:"platform"`       // such as "linux/arm64"
	Tags     string `json:"tags,omitempty"` // build tags, with commas between
}

// Get describes the running program.
func Get() Build { return running() }

// running parses the build information only once, because a hub needs it for each peer.
var running = sync.OnceValue(func() Build {
	var settings []debug.BuildSetting
	if info, ok := debug.ReadBuildInfo(); ok {
		settings = info.Settings
	}
	return describe(commit, settings)
})

func describe(stamped string, settings []debug.BuildSetting) Build {
	noted := map[string]string{}
	for _, s := range settings {
		noted[s.Key] = s.Value
	}
	revision := fmt.Sprintf("%.12s", noted["vcs.revision"])
	if revision != "" && noted["vcs.modified"] == "true" {
		revision += "-dirty"
	}
	return Build{
		Version: Number, Commit: cmp.Or(stamped, revision, "unknown"),
		Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH, Tags: noted["-tags"],
	}
}

// Short returns version and commit as one word: "0.4.0+0430625a1b2c".
func (b Build) Short() string { return b.Version + "+" + b.Commit }

// String returns all of it: "0.4.0, commit 0430625a1b2c, go1.26.8, linux/mipsle, slim".
func (b Build) String() string {
	s := fmt.Sprintf("%s, commit %s, %s, %s", b.Version, b.Commit, b.Go, b.Platform)
	if b.Tags != "" {
		s += ", " + b.Tags
	}
	return s
}
