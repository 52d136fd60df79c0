//go:build linux

package lab

import (
	"os"
	"path/filepath"
)

// A Chain is a server's certificate as a public CA issues it, with an intermediate.
// Its fields are the paths of PEM files.
type Chain struct {
	Authority   string // Authority is the root, which the server does not send.
	Certificate string // Certificate holds the server's certificate and the intermediate.
	Key         string
}

// NewRSAChain issues a certificate for one host name. All keys are RSA keys of 2,048 bits.
func (l *Lab) NewRSAChain(name string) Chain { return l.newChain(name, "rsa:2048") }

// NewECDSAChain is like NewRSAChain, with keys on the curve P-256.
func (l *Lab) NewECDSAChain(name string) Chain {
	return l.newChain(name, "ec -pkeyopt ec_paramgen_curve:P-256")
}

func (l *Lab) newChain(name, algorithm string) Chain {
	l.T.Helper()
	dir, err := os.MkdirTemp(l.Dir, "chain")
	l.OrFatal(err)
	l.WAN.Run("sh", "-ec", `cd "$0"
		new() { openssl req -x509 -nodes -days 60 -newkey `+algorithm+` "$@"; }
		new -subj /CN=root -keyout root.key -out root.crt
		new -subj /CN=issuer -keyout issuer.key -out issuer.crt -CA root.crt -CAkey root.key
		new -subj "/CN=$1" -keyout server.key -out server.crt -CA issuer.crt -CAkey issuer.key \
			-addext basicConstraints=CA:FALSE -addext "subjectAltName=DNS:$1"
		cat issuer.crt >>server.crt`, dir, name)
	return Chain{filepath.Join(dir, "root.crt"), filepath.Join(dir, "server.crt"), filepath.Join(dir, "server.key")}
}

// Flags returns the flags with which sheaf set adopts the server.
func (c Chain) Flags() string { return " --certificate " + c.Certificate + " --key " + c.Key }
