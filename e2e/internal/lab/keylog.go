//go:build linux

package lab

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// NewKeyLog creates an empty key log on tmpfs and returns its path.
func (l *Lab) NewKeyLog() string {
	l.T.Helper()
	dir, err := os.MkdirTemp("/dev/shm", NamePrefix)
	if err != nil {
		l.T.Fatal(err)
	}
	l.T.Cleanup(func() { os.RemoveAll(dir) })
	path := filepath.Join(dir, "keylog")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		l.T.Fatal(err)
	}
	return path
}

// PreloadEnv returns the environment variables that make an OpenSSL program write a key log.
func (l *Lab) PreloadEnv(keylog string) []string {
	l.T.Helper()
	library := filepath.Join(l.Dir, "libsheafkeylog.so")
	l.Run("make", "-C", RepositoryPath("."), "preload", "PRELOAD="+library)
	return []string{"LD_PRELOAD=" + library, "SSLKEYLOGFILE=" + keylog}
}

// KeyLogTables returns the tables that make the gateways decrypt connections to the servers. The gateway of the
// given site reads the key log, and erases it if empty is set.
func (l *Lab) KeyLogTables(at *Site, keylog string, empty bool, servers ...netip.AddrPort) map[*Site]string {
	var names []string
	for _, server := range servers {
		names = append(names, strconv.Quote(server.String()))
	}
	tables := map[*Site]string{}
	for _, s := range l.Sites {
		tables[s] = fmt.Sprintf("[[tls]]\nserver = [%s]\n", strings.Join(names, ", "))
	}
	tables[at] += fmt.Sprintf("keylog = %q\nempty = %v\n", keylog, empty)
	return tables
}

// TLSBrokerAddress is where mosquitto listens for TLS.
func (l *Lab) TLSBrokerAddress() netip.AddrPort { return netip.AddrPortFrom(l.Broker().Host4, 8883) }
