//go:build linux

package lab

import (
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"testing"

	mqtt "github.com/eclipse/paho.mqtt.golang"
)

// A Role is a function that the test binary runs instead of its tests, as a process on a node.
// Its arguments and its result travel as JSON. See [Node.StartRole].
type Role func(args []byte) (result any, err error)

// NewRole returns a role that decodes its arguments and calls f.
func NewRole[A, R any](f func(A) (R, error)) Role {
	return func(b []byte) (any, error) {
		var args A
		if err := json.Unmarshal(b, &args); err != nil {
			return nil, err
		}
		return f(args)
	}
}

// commonRoles are available in every test binary.
var commonRoles = map[string]Role{
	"publish":   NewRole(publish),
	"relay":     NewRole(relay),
	"report":    NewRole(reportTelemetry),
	"subscribe": NewRole(subscribe),
}

// Main runs a package's tests in an isolated network namespace, or else the role for which this
// process was started. Every package that uses the lab calls it from TestMain, with the roles that
// it adds. Main returns the exit code.
func Main(m *testing.M, roles map[string]Role) int {
	if name := os.Getenv(roleEnv); name != "" {
		return runRole(name, roles)
	}
	if os.Getenv("E2E") != "" {
		if err := isolate(); err != nil {
			log.Fatalf("end to end: needs root for an empty network namespace: %v", err)
		}
	}
	_ = flag.Set("test.parallel", maxParallel) // The command line can override this.
	code := m.Run()
	removePrograms()
	if Benchmarking() {
		if err := saveSamples(); err != nil {
			log.Printf("saving the samples: %v", err)
			return 1
		}
	}
	return code
}

// runRole runs a role, prints its result, and returns the exit code.
func runRole(name string, roles map[string]Role) int {
	role := roles[name]
	if role == nil {
		role = commonRoles[name]
	}
	if role == nil {
		fmt.Fprintf(os.Stderr, "no role %q\n", name)
		return 2
	}
	mqtt.ERROR = log.New(os.Stderr, "", 0)
	result, err := role([]byte(os.Getenv(argsEnv)))
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", name, err)
		return 1
	}
	_ = json.NewEncoder(os.Stdout).Encode(result)
	return 0
}
