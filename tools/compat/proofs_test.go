package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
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

// formerProofNames adapts testdata/proofs to the packages of release 0.14.0.
var formerProofNames = strings.NewReplacer(
	`"sheaf/engine/credentials/clientcert"`, `"sheaf/engine/internal/adoption/proofs"; "sheaf/internal/base/clientcert"`,
	"clientcert.Client", "proofs.Client",
	"clientcert.NewProofStore", "proofs.NewStore",
)

// compileProofs builds testdata/proofs as a part of a build's engine, and returns the program's path.
func compileProofs(t *testing.T, b *build) string {
	const inEngine = "engine/compat/main.go"
	dir := t.TempDir()
	text := readFile(t, "testdata/proofs/main.go")
	if _, err := os.Stat(filepath.Join(b.source, "engine/internal/adoption/proofs")); err == nil {
		text = formerProofNames.Replace(text)
	}
	source := writeFile(t, dir, "main.go", text)
	overlay := writeFile(t, dir, "overlay", fmt.Sprintf(`{"Replace": {%q: %q}}`, inEngine, source))
	program := filepath.Join(dir, "proofs")
	b.goBuild(t, "-overlay="+overlay, "-o", program, "./"+filepath.Dir(inEngine))
	return program
}
