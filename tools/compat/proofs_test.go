package compat

import (
	"path/filepath"
	"testing"
)

// checkProofs requires each build to find the proof of a client certificate that the other build has stored, after its
// hub has run. A hub deletes the files that it cannot assign to a site.
func checkProofs(t *testing.T, old, next *build) []string {
	var breaks report
	programs := map[*build]string{old: compileProofs(t, old), next: compileProofs(t, next)}
	for _, h := range handovers(old, next) {
		f := newFleet(t, old, next)
		_, err := run(t.Context(), f.dir, programs[h.writer], "store", "hub.proofs", f.siteFingerprint)
		must(t, err)
		f.requireFormat(t, "hub.proofs/*.json", 1)
		f.start(t, h.reader, "hub").stop()
		_, err = run(t.Context(), f.dir, programs[h.reader], "find", "hub.proofs", f.siteFingerprint)
		breaks.add(h.name, err)
	}
	return breaks
}

// compileProofs builds testdata/proofs with a build's packages, and returns the program's path.
func compileProofs(t *testing.T, b *build) string {
	source, err := filepath.Abs("testdata/proofs/main.go")
	must(t, err)
	program := filepath.Join(t.TempDir(), "proofs")
	b.goBuild(t, "-o", program, source)
	return program
}
