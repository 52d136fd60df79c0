package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"sheaf/netstack/system"
)

// Who may get at a gateway's files and its control socket, and what the gateway itself has
// to get at while it runs.

// openConfig opens a file of configuration unless others may write to it: who can, can make
// himself a peer. The user's own group, under sudo the caller's, counts as the user, since
// many systems give each user one and the umask 002.
func openConfig(path string) (*os.File, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err == nil {
		mode := info.Mode().Perm()
		_, gid, owned := system.Owner(info)
		own := gid == os.Getegid() || os.Geteuid() == 0 && strconv.Itoa(gid) == os.Getenv("SUDO_GID")
		if owned && (mode&0o002 != 0 || mode&0o020 != 0 && !own) {
			err = fmt.Errorf("others may write to %s, mode %04o; run: chmod go-w %s", path, mode, path)
		}
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// A Need is a file or a folder that a gateway opens after its start, when it has given up
// what lets root open anything.
type Need struct {
	Path   string
	Access uint32 // as for access(2)
	For    string // what does not work without it
	Vital  bool   // that would never work, not only after a change
}

// Needs returns those of a configuration that was read from path.
func (c *Config) Needs(path string) (all []Need) {
	const create = system.Write | system.Search
	add := func(what string, access uint32, paths ...string) {
		for _, p := range paths {
			if p != "" {
				all = append(all, Need{Path: p, Access: access, For: what})
			}
		}
	}
	add("a reload", system.Read, path, c.Key)
	for _, t := range c.TLS {
		add("renewing a TLS server's files", system.Read, t.Certificate, t.PrivateKey, t.ClientCA, t.CRL)
		access := uint32(system.Read)
		if t.Empty {
			access |= system.Write
		}
		add("following the key log", access, t.KeyLog)
	}
	for _, f := range c.Forward {
		socket, ok := strings.CutPrefix(f.From, "unix:")
		if !ok {
			a, _, _ := VsockFrom(&f) // checked
			socket = a.Path
		}
		if socket != "" && socket[0] != '@' {
			all = append(all, Need{Path: filepath.Dir(socket), Access: create, For: "[[forward]] from " + f.From, Vital: true})
		}
	}
	if c.Terminate != nil {
		_, sockets, _ := TerminateTargets(c.Terminate) // checked
		for _, a := range sockets {
			add("calling a guest's server", system.Write, a.Path)
		}
	}
	if c.VM != nil {
		add("following the directory of ports", system.Read|system.Search, c.VM.Directory)
	}
	ports, _ := InspectPorts(c)
	for _, p := range ports {
		if p.Dial {
			add("calling the hypervisor of "+p.Name, system.Write, p.Path())
		} else {
			add("changing the port "+p.Name, create, filepath.Dir(p.Path()))
		}
	}
	return all
}
