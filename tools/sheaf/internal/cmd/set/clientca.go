package set

import (
	"fmt"
	"time"

	"sheaf/engine/config/setkeys"
	"sheaf/engine/credentials/brokercert"
	"sheaf/engine/credentials/clientcert"
	"sheaf/internal/base/usertext"
	"sheaf/tools/sheaf/internal/brokercheck"
)

// This file has the flags --client-ca and --client-ca-key.

const clientCAFlags = "--client-ca FILE --client-ca-key FILE"

const otherCAsNote = "Devices of other CAs stay encrypted, and save little."

// readClientCA reads the files that the flags name, if any, and enters them in the adoptee's table.
func (c *command) readClientCA(a *adoptee) (err error) {
	if !c.clientCA.isComplete() {
		return nil
	}
	earlier := a.table.ClientCA
	if a.table.ClientCA, a.table.ClientCAKey, err = c.clientCA.absolute(); err != nil {
		return err
	}
	if earlier != "" && earlier != a.table.ClientCA {
		a.note("Warning: the hub keeps one CA for each server, so %s replaces %s. %s",
			a.table.ClientCA, earlier, otherCAsNote)
	}
	files := setkeys.ClientCAFiles(a.table)
	if a.ca, err = files.ReadOriginal(nil); err == nil {
		err = checkClientCA(files, a.ca)
	}
	if err != nil {
		return fmt.Errorf("--client-ca and --client-ca-key: %w", err)
	}
	return nil
}

// checkClientCA returns why the hub could not sign copies of the devices' certificates with a pair.
func checkClientCA(files brokercert.Files, ca *brokercert.Pair) error {
	if _, err := clientcert.NewAuthority(&ca.Certificate); err != nil {
		return fmt.Errorf("%s: %w", files.Certificate, err)
	}
	switch now := time.Now(); {
	case now.After(ca.Leaf.NotAfter):
		return fmt.Errorf("%s expired on %s", files.Certificate, usertext.Time(ca.Leaf.NotAfter.UTC()))
	case now.Before(ca.Leaf.NotBefore):
		return fmt.Errorf("%s is not valid before %s; check this host's clock",
			files.Certificate, usertext.Time(ca.Leaf.NotBefore.UTC()))
	}
	return nil
}

func errNeedsClientCA(server string) error {
	return fmt.Errorf("%s requires client certificates, "+
		"and a hub that terminates TLS cannot pass on a device's signature. You have three choices. "+
		"(1) Add %s with the CA that has issued the devices' certificates, so that the hub presents copies of them; "+
		"that key lets the hub pose as any device. "+
		"(2) Adopt it without --certificate and --key, which saves only about a tenth, and add a key log to save more. "+
		"(3) Use site identities, for which the devices must trust a further CA, and the hub needs their keys. "+
		"See docs/tls.md and docs/cloud.md",
		server, clientCAFlags)
}

// noteClientCertificates says what becomes of the devices that present a certificate.
func (c *command) noteClientCertificates(a *adoptee, l brokercheck.Listener) {
	switch server := a.table.Server; {
	case a.ca != nil:
		a.note("The hub presents a copy of each device's certificate to the broker, and signs it with %s. No site gets that key.",
			a.table.ClientCAKey)
		a.note("The CA's key lets the hub pose as any device, so protect the hub as you protect that key (SECURITY.md).")
		a.note("A copy has the same names and serial number, " +
			"but a broker that identifies devices by their certificate's hash sees another one.")
		a.note("Each certificate's first connection ends at the hub, which checks the device's key, and is then reset once.")
		a.warnOfMismatch(l, a.ca)
	case a.table.ClientCA != "":
		c.noteKeptClientCA(a, l)
	case l.Request == brokercheck.Required:
		a.note("%s requires client certificates, so its TLS stays encrypted and saves little. To change that, run:",
			server)
		c.noteCommand(a, brokerFlags+" "+clientCAFlags)
	case l.Request == brokercheck.Optional:
		a.note("%s also accepts client certificates. Devices that present one stay encrypted and save little, unless you add %s.",
			server, clientCAFlags)
	}
}

// noteKeptClientCA says that the CA of an earlier command stays in use, and how to end that.
func (c *command) noteKeptClientCA(a *adoptee, l brokercheck.Listener) {
	files := setkeys.ClientCAFiles(a.table)
	ca, err := files.Read(nil)
	if err == nil {
		err = checkClientCA(files, ca)
	}
	if err != nil {
		a.note("Warning: devices that present a certificate stay encrypted, because their CA cannot be used: %v.", err)
	} else {
		a.warnOfMismatch(l, ca)
	}
	a.note("The hub keeps the devices' CA %s, whose key lets it pose as any device. To make it forget that key, run:",
		files.Certificate)
	c.noteCommand(a, "--unset client_ca")
}

// warnOfMismatch warns if a listener has shown that it has no use for a CA.
func (a *adoptee) warnOfMismatch(l brokercheck.Listener, ca *brokercert.Pair) {
	switch {
	case l.Err != nil: // The listener has shown nothing.
	case l.Request == brokercheck.NoRequest:
		a.note("Warning: %s asks for no client certificate, so the hub has no use for the CA's key.", a.table.Server)
	case !l.Lists(&ca.Certificate):
		a.note("Warning: %s lists the CAs that it accepts, and neither %q nor its issuers are among them. "+
			"Devices of other CAs stay encrypted.",
			a.table.Server, ca.Leaf.Subject)
	}
}
