package uplot

import (
	"crypto/sha256"
	"fmt"
	"testing"
)

// Nobody reviews a change to minified code. "npm pack uplot@1.6.32" has these files.
func TestUnchanged(t *testing.T) {
	const want = "3c193a43b36c48095cacacbf6beac6ab33ea0d3474cc3ec5f3c6885d8f74b00d"
	if got := fmt.Sprintf("%x", sha256.Sum256([]byte(JS+CSS))); got != want {
		t.Errorf("SHA-256 of script and style is %s, want %s", got, want)
	}
}
