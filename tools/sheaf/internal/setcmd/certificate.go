package setcmd

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"sheaf/internal/base/brokercert"
	"sheaf/internal/store/setkeys"
	"sheaf/netstack"
	"sheaf/tools/sheaf/internal/brokercheck"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/display"
)

// This file has the flags --certificate and --key.

// hasRelay is false in the slim build, which ends no adopted connection.
const hasRelay = netstack.HasStack

// checkCertificateFlags returns an error if the flags make no sense with the changes.
func (c *command) checkCertificateFlags(changes []setkeys.Change, given bool) error {
	switch {
	case !given:
		return nil
	case c.certificate == "" || c.key == "":
		return errors.New("--certificate and --key belong together, and each needs a FILE; name the same file twice if it holds both")
	case len(adoptedBy(changes)) == 0:
		return errors.New("--certificate and --key need adopt+=HOST:PORT, the broker that they belong to")
	}
	return nil
}

// readCertificate reads the files that the flags name, if any, and enters them in the adoptee's table.
func (c *command) readCertificate(a *adoptee) (err error) {
	if c.certificate == "" {
		return nil
	}
	if !hasRelay {
		return errors.New("the slim build has no TLS server; install the full build on the hub, or leave out --certificate and --key")
	}
	// Links stay as they are, because a renewal changes where they lead.
	certificate, certificateErr := filepath.Abs(c.certificate)
	key, keyErr := filepath.Abs(c.key)
	if err := errors.Join(certificateErr, keyErr); err != nil {
		return err
	}
	a.table.Certificate, a.table.PrivateKey = certificate, key
	a.table.Copy = brokercert.CopiesFor(c.gateway.ConfigPath()).Path(a.table.Server)
	if a.pair, err = setkeys.CertificateFiles(a.table).ReadOriginal(nil); err != nil {
		return fmt.Errorf("--certificate and --key: %w", err)
	}
	if until := a.pair.Leaf.NotAfter; time.Now().After(until) {
		return fmt.Errorf("%s expired on %s; renew it first", certificate, until.UTC().Format(time.DateTime))
	}
	return nil
}

// serverName returns the name for which devices ask a host. If they dial an address, the certificate may tell.
func serverName(host string, pair *brokercert.Pair) string {
	if _, err := netip.ParseAddr(host); err != nil || pair == nil {
		return host
	}
	for _, name := range pair.Leaf.DNSNames {
		if !strings.HasPrefix(name, "*") {
			return name
		}
	}
	return host
}

// checkListener notes what becomes of a server's TLS. An error means that the hub cannot terminate it.
func (c *command) checkListener(a *adoptee, l brokercheck.Listener) error {
	server := a.table.Server
	if a.pair == nil {
		if l.SpeaksTLS() && a.table.Certificate == "" {
			c.noteEncrypted(a, l)
		}
		return nil
	}
	switch err := l.CheckStandIn(&a.pair.Certificate); {
	case errors.Is(err, brokercheck.ErrAsksForCertificate):
		return fmt.Errorf("%s asks its clients for certificates, which a hub that terminates TLS cannot present in their place. "+
			"You can adopt it without --certificate and --key, which saves only about a tenth, and add a key log to save more (docs/tls.md), "+
			"or terminate TLS at the sites, for which the devices must trust a further CA, and the hub needs their keys (see Site identities in docs/tls.md)", server)
	case err != nil:
		return fmt.Errorf("the hub cannot terminate TLS for %s, because %w", server, err)
	}
	c.noteTermination(a)
	return nil
}

// noteTermination says which gateway will end the devices' TLS.
func (c *command) noteTermination(a *adoptee) {
	server, broad := a.table.Server, brokercert.CheckNames(a.pair.Leaf, c.adoptedServers(a))
	if *cmp.Or(a.table.Sign, new(broad == nil)) {
		a.note("In split mode, each site terminates TLS for %s, and the hub signs its handshakes. The key stays on the hub.", server)
		return
	}
	a.note("The hub terminates TLS for %s, and connects to that same listener. The key stays on the hub.", server)
	if a.table.Sign == nil {
		a.note("It signs no handshakes for the sites, because %v, which a stolen router could then pose as.", broad)
	}
	a.note("Every ping and handshake therefore crosses the link, and windows hold no messages. Idle devices can cost over 30 times as much.")
	a.note("To end TLS at the sites, use a certificate with only the adopted names, or set sign = true in its [[adoption]] table (docs/tls.md).")
}

// adoptedServers returns what the command's scope adopts, and the adoptee's addresses, each as HOST:PORT.
func (c *command) adoptedServers(a *adoptee) []string {
	servers := slices.Clone(c.file.Adopted())
	for _, address := range a.addresses {
		servers = append(servers, netip.AddrPortFrom(address, 0).String())
	}
	return servers
}

func (c *command) noteEncrypted(a *adoptee, l brokercheck.Listener) {
	if setkeys.HasTLSTable(c.cfg, a.table.Server) {
		return
	}
	a.note("%s uses TLS, which cannot be compressed, so sheaf saves little: only about a tenth, on TCP/IP headers and ACKs.", a.table.Server)
	if l.AsksForCertificate {
		a.note("It asks its clients for certificates, so the hub cannot terminate TLS. A key log saves more (docs/tls.md).")
		return
	}
	a.note("To save almost as much as without TLS, name the broker's own certificate and key:")
	a.notes = append(a.notes, "  "+c.commandLine(display.ShellQuote("adopt+="+a.table.Server)+" --certificate FILE --key FILE"))
}

// writeCopies gives the gateway a copy of each certificate, in case it cannot read the original.
func (c *command) writeCopies() error {
	for _, a := range c.adoptees {
		if a.pair == nil {
			continue
		}
		if _, err := setkeys.CertificateFiles(a.table).WriteCopy(a.pair); err != nil {
			return fmt.Errorf("cannot store a copy of the certificate: %w", err)
		}
	}
	return nil
}

// pruneCopies deletes the copies for which the saved configuration has no table.
func (c *command) pruneCopies() {
	path := c.gateway.ConfigPath()
	cfg, err := cli.LoadConfig(path)
	if err == nil {
		err = brokercert.CopiesFor(path).Prune(setkeys.Certificates(cfg))
	}
	if err != nil {
		fmt.Fprintln(c.errs, "sheaf: warning: cannot delete the unused copies of certificates:", display.OneLine(err.Error()))
	}
}

func (c *command) writeCopyNote(a *adoptee) {
	fmt.Fprintf(c.out, "The gateway cannot read %s, so it uses a copy. The packaged service renews that copy.\n", display.Escape(a.table.PrivateKey))
	fmt.Fprintf(c.out, "Without that service, keep this running beside the gateway:\n  sudo sheaf up --certificates -c %s\n", display.ShellQuote(c.gateway.ConfigPath()))
}
