package repotest

import (
	"log"
	"os"
	"testing"

	_ "sheaf/internal/testbed/testenv"
)

// TestMain runs the tests in the repository's root, to which all their paths are relative.
func TestMain(m *testing.M) {
	if err := os.Chdir("../.."); err != nil {
		log.Fatal(err)
	}
	m.Run()
}
