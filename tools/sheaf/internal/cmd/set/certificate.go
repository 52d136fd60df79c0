package set

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"sheaf/engine/config/setkeys"
	"sheaf/engine/credentials/brokercert"
	"sheaf/internal/base/usertext"
	"sheaf/netstack"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/brokercheck"
	"sheaf/tools/sheaf/internal/cli"
)

// This file has the flags --certificate and --key.

// hasRelay is false in the slim build, which ends no adopted connection.
const hasRelay = netstack.HasStack

const brokerFlags = "--certificate FILE --key FILE"

// A fileFlag names one file.
type fileFlag struct{ path string }

func (f *fileFlag) set(path string) error {
	if f.path != "" && f.path != path {
		return fmt.Errorf("it already names %s, and the hub keeps only one such file for each server", f.path)
	}
	f.path = path
	return nil
}

// pairFlags holds two flags that name a certificate and its key.
type pairFlags struct{ certificate, key fileFlag }

func (f pairFlags) isComplete() bool { return f.certificate.path != "" && f.key.path != "" }

// absolute returns both paths. Links stay as they are, because a renewal changes where they lead.
func (f pairFlags) absolute() (certificate, key string, _ error) {
	certificate, certificateErr := filepath.Abs(f.certificate.path)
	key, keyErr := filepath.Abs(f.key.path)
	return certificate, key, errors.Join(certificateErr, keyErr)
}

// checkCertificateFlags returns an error if the flags and the keys of [[adoption]] tables
// make no sense with the changes.
func (c *command) checkCertificateFlags(changes []setkeys.Change, isGiven func(flag string) bool) error {
	namesBroker := isGiven("certificate") || isGiven("key")
	namesCA := isGiven("client-ca") || isGiven("client-ca-key")
	switch adopts := len(adoptedBy(changes)) > 0; {
	case !namesBroker && !namesCA && c.tableChanges == nil:
		return nil
	case !hasRelay:
		return errors.New(
			"the slim build has no TLS server; install the full build on the hub, or adopt the broker without its certificate")
	case namesBroker && !c.broker.isComplete():
		return errors.New(
			"--certificate and --key belong together, and each needs a FILE; name the same file twice if it holds both")
	case namesCA && !c.clientCA.isComplete():
		return errors.New(
			"--client-ca and --client-ca-key belong together, and each needs a FILE; name the same file twice if it holds both")
	case namesCA && !namesBroker:
		return errors.New("--client-ca and --client-ca-key need --certificate and --key, the broker's own files")
	case namesCA && isNamed(c.tableChanges, setkeys.KeyClientCA):
		return errors.New("choose either --client-ca or --unset client_ca")
	case namesBroker && !adopts:
		return errors.New("--certificate and --key need adopt+=HOST:PORT, the broker that they belong to")
	case !adopts:
		return fmt.Errorf("%s needs adopt+=HOST:PORT in the same command, the broker that it belongs to",
			c.tableChanges[0].Key)
	}
	return nil
}

// fillTable enters the command's flags and keys in the adoptee's table, and reads the files that the flags name.
func (c *command) fillTable(a *adoptee) error {
	if !hasRelay {
		return nil
	}
	if err := c.readCertificate(a); err != nil {
		return c.explainFiles(a.table.Server, err)
	}
	caKey := a.table.ClientCAKey
	for _, change := range c.tableChanges {
		change.EditAdoption(&a.table)
	}
	if caKey != "" && a.table.ClientCA == "" {
		a.note("The hub has forgotten the key of the devices' CA for %s, and has deleted its own copy. It leaves %s alone.",
			a.table.Server, caKey)
	}
	if a.table.Certificate == "" && a.table.Sign != nil && isNamed(c.tableChanges, setkeys.KeySign) {
		return fmt.Errorf("the hub has no certificate for %s, so it cannot sign; add %s", a.table.Server, brokerFlags)
	}
	if a.table.Certificate == "" && a.table.DeviceAddresses && isNamed(c.tableChanges, setkeys.KeyDeviceAddresses) {
		return fmt.Errorf("the hub has no certificate for %s, so %s does not apply; add %s",
			a.table.Server, setkeys.KeyDeviceAddresses, brokerFlags)
	}
	if err := c.readClientCA(a); err != nil {
		return c.explainFiles(a.table.Server, err)
	}
	return nil
}

func (c *command) readCertificate(a *adoptee) (err error) {
	if !c.broker.isComplete() {
		return nil
	}
	if a.table.Certificate, a.table.PrivateKey, err = c.broker.absolute(); err != nil {
		return err
	}
	a.table.Copy = brokercert.CopiesFor(c.gateway.ConfigPath()).Path(a.table.Server)
	if a.pair, err = setkeys.CertificateFiles(a.table).ReadOriginal(nil); err != nil {
		return fmt.Errorf("--certificate and --key: %w", err)
	}
	if until := a.pair.Leaf.NotAfter; time.Now().After(until) {
		return fmt.Errorf("%s expired on %s; renew it first", a.table.Certificate, usertext.Time(until.UTC()))
	}
	return nil
}

// checkListener notes what becomes of a server's TLS. An error means that the hub cannot terminate it.
func (c *command) checkListener(ctx context.Context, a *adoptee, l brokercheck.Listener) error {
	if a.table.Certificate == "" || !hasRelay {
		c.noteEncrypted(a, l)
		return nil
	}
	if a.pair == nil {
		c.noteKeptCertificate(ctx, a, l)
		return nil
	}
	if err := l.CheckStandIn(a.pair.Leaf); err != nil {
		return fmt.Errorf("the hub cannot terminate TLS for %s, because %w", a.table.Server, err)
	}
	if l.Request == brokercheck.Required && a.table.ClientCA == "" {
		return errNeedsClientCA(a.table.Server)
	}
	c.noteTermination(ctx, a, a.pair.Leaf)
	c.noteClientCertificates(a, l)
	return nil
}

// noteKeptCertificate says what becomes of a server's TLS with the files that an earlier command has named.
func (c *command) noteKeptCertificate(ctx context.Context, a *adoptee, l brokercheck.Listener) {
	pair, err := setkeys.CertificateFiles(a.table).Read(nil)
	if err != nil {
		a.note("Warning: the hub keeps the certificate %s for %s, which this command cannot use: %v.",
			a.table.Certificate, a.table.Server, err)
		return
	}
	if l.Request != brokercheck.Required || a.table.ClientCA != "" {
		c.noteTermination(ctx, a, pair.Leaf)
	}
	c.noteClientCertificates(a, l)
}

// noteTermination says which gateway will end the devices' TLS.
func (c *command) noteTermination(ctx context.Context, a *adoptee, leaf *x509.Certificate) {
	var soleAddresses []netip.Addr
	if name := brokercert.SoleName(leaf); name != "" {
		soleAddresses, _ = c.network.resolve(ctx, name) // Without addresses, the name counts as a further one.
	}
	server := a.table.Server
	broad := brokercert.CheckNames(leaf, c.adoptedServers(a), soleAddresses)
	if *cmp.Or(a.table.Sign, new(broad == nil)) {
		a.note("In split mode, each site terminates TLS for %s, and the hub signs its handshakes. The key stays on the hub.",
			server)
		if broad != nil {
			a.note("Because of sign=true, it does so although %v, which a stolen router could pose as (SECURITY.md).",
				broad)
		}
		return
	}
	a.note("The hub terminates TLS for %s, and connects to that same listener. The key stays on the hub.", server)
	if a.table.Sign != nil {
		a.note("It signs no handshakes for the sites, because sign is false.")
	} else {
		a.note("It signs no handshakes for the sites, because %v, which a stolen router could then pose as.", broad)
	}
	a.note(
		"Every ping and handshake therefore crosses the link, and windows hold no messages. Idle devices can cost over 30 times as much.")
	if a.table.Sign != nil {
		a.note("To let the hub decide by the certificate's names, run:")
		c.noteCommand(a, "--unset sign")
		return
	}
	a.note("To end TLS at the sites, use a certificate with only the adopted names, or accept that risk (SECURITY.md) and run:")
	c.noteCommand(a, "sign=true")
}

// adoptedServers returns what the command's scope adopts, and the adoptee's addresses, each as HOST:PORT.
func (c *command) adoptedServers(a *adoptee) []string {
	servers := slices.Clone(c.file.Adopted())
	for _, address := range a.addresses {
		servers = append(servers, netip.AddrPortFrom(address, 0).String())
	}
	return servers
}

// noteEncrypted advises the flags for a listener with TLS whose certificate the hub does not have.
func (c *command) noteEncrypted(a *adoptee, l brokercheck.Listener) {
	if !l.SpeaksTLS() || a.table.Certificate != "" || setkeys.HasTLSTable(c.cfg, a.table.Server) {
		return
	}
	a.note("%s uses TLS, which cannot be compressed, so sheaf saves little: only about a tenth, on TCP/IP headers and ACKs.",
		a.table.Server)
	if l.HasNoCommonSuite() {
		a.note("It has shown the hub no certificate (%v), so the hub cannot terminate its TLS.", l.Err)
		a.note("It may use pre-shared keys (PSK), or only old TLS versions or ciphers. A key log can still save more (docs/tls.md).")
		return
	}
	if l.Request == brokercheck.Required {
		a.note("It requires client certificates. " +
			"To save almost as much as without TLS, name the broker's own files and those of the devices' CA:")
		c.noteCommand(a, brokerFlags+" "+clientCAFlags)
		a.note("The CA's key lets the hub pose as any device. " +
			"If it must stay offline, use a key log (docs/tls.md) or site identities (docs/cloud.md).")
		return
	}
	a.note("To save almost as much as without TLS, name the broker's own certificate and key:")
	c.noteCommand(a, brokerFlags)
	if l.Request == brokercheck.Optional {
		a.note("It also accepts client certificates. If your devices present one, add %s.", clientCAFlags)
	}
}

// writeCopies gives the gateway a copy of each certificate and key, in case it cannot read the originals.
func (c *command) writeCopies() error {
	for _, a := range c.adoptees {
		var err error
		if a.pair != nil {
			_, err = setkeys.CertificateFiles(a.table).WriteCopy(a.pair)
		}
		if a.ca != nil && err == nil {
			_, err = setkeys.ClientCAFiles(a.table).WriteCopy(a.ca)
		}
		if err != nil {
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
		fmt.Fprintln(c.errs, "sheaf: warning: cannot delete the unused copies of certificates:",
			display.OneLine(err.Error()))
	}
}

func (c *command) writeCopyNote(a *adoptee) {
	keys := a.table.PrivateKey
	if a.table.ClientCAKey != "" {
		keys += " or " + a.table.ClientCAKey
	}
	fmt.Fprintf(c.out, "The gateway cannot read %s, so it uses a copy. The packaged service renews that copy.\n",
		display.Escape(keys))
	fmt.Fprintf(c.out, "Without that service, keep this running beside the gateway:\n  %s\n",
		c.sheaf("up --certificates"))
}
