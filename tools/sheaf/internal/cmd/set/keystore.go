package set

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"os"
	"slices"

	"sheaf/engine/credentials"
	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/system"
	"sheaf/internal/base/usertext"
	"sheaf/tools/sheaf/internal/base/machine"
)

// This file recognises the key stores of brokers, which sheaf cannot read, and returns the commands
// that convert them to PEM. It knows PKCS #12, Java's key stores, Traefik's acme.json and keys with a passphrase.
//
// Each command is one line for root's shell. It asks for any password, and writes a file that only root can read.
// That file stays as it was if the command fails, so the command can be repeated after each renewal.

// maxKeyStore allows for an acme.json with about 2,000 certificates.
const maxKeyStore = 32 << 20

// A conversionRequest names a file, and the PEM file to make from it.
type conversionRequest struct {
	Source, Target string
	// Host is the name or address that the devices dial. It selects one of several certificates.
	Host string
}

// A keyConversion says how to carry out a request.
type keyConversion struct {
	// What is a clause that can follow the source's name.
	What    string
	Command string
	// Remark is a sentence about the command, or "".
	Remark string
	// IsOnlyKey is set if the source's certificates, if it has any, can be read as they are.
	IsOnlyKey bool
	// RenewsItself is set if the program that owns the source replaces its certificates without the operator.
	RenewsItself bool
}

// planConversion returns nil unless it recognises the source. An error means that it does,
// but finds no certificate for the host.
func planConversion(r conversionRequest) (*keyConversion, error) {
	if info, err := os.Stat(r.Source); err != nil || !info.Mode().IsRegular() { // Opening a pipe could block.
		return nil, nil
	}
	file, _ := boundedfile.Read(r.Source, maxKeyStore) // What cannot be read is not recognised.
	return r.convert(file)
}

func (r conversionRequest) convert(file []byte) (*keyConversion, error) {
	r.Source = usertext.ShellQuote(r.Source)
	switch {
	case bytes.HasPrefix(file, []byte("\xfe\xed\xfe\xed")):
		return r.fromJava("JKS"), nil
	case bytes.HasPrefix(file, []byte("\xce\xce\xce\xce")):
		return r.fromJava("JCEKS"), nil
	case credentials.IsPKCS12(file):
		c := r.withOpenSSL("pkcs12 -nodes", "-legacy", file)
		c.What = "is a PKCS #12 archive"
		return c, nil
	case credentials.IsEncryptedKey(file):
		c := r.withOpenSSL("pkey", "-provider legacy -provider default", file)
		c.What = "holds a key with a passphrase"
		c.IsOnlyKey = true
		return c, nil
	}
	return r.fromACME(file)
}

// withOpenSSL adds the options for OpenSSL 3's legacy provider if the file needs that.
func (r conversionRequest) withOpenSSL(subcommand, legacyOptions string, file []byte) *keyConversion {
	var c keyConversion
	if hasLegacyCipher(file) {
		subcommand += " " + legacyOptions
		c.Remark = fmt.Sprintf("Before OpenSSL 3.0, leave out %s.", legacyOptions)
	}
	c.Command = r.replacing(fmt.Sprintf("openssl %s -in %s", subcommand, r.Source))
	return &c
}

// fromJava passes through PKCS #12, because keytool exports a key in no other form. That file has a fixed password,
// which must also be the key's, and lies in a directory that only root can enter.
func (r conversionRequest) fromJava(kind string) *keyConversion {
	const steps = `keytool -importkeystore -srckeystore %s -srcstoretype %s -destkeystore %s -deststoretype PKCS12 -deststorepass changeit -destkeypass changeit && ` +
		`openssl pkcs12 -nodes -in %[3]s -passin pass:changeit`
	command := r.replacing(`d=$(mktemp -d) && trap 'rm -r "$d"' EXIT && ` + fmt.Sprintf(steps, r.Source, kind, `"$d/p12"`))
	if system.IsWindows { // The file lies beside the target instead, which has the same readers.
		archive := machine.QuoteWithSuffix(r.Target, ".p12")
		command = r.replacing(fmt.Sprintf(steps, r.Source, kind, archive)) + " & del " + archive
	}

	return &keyConversion{
		What: "is a Java key store", Command: command,
		Remark: "If it holds several keys, give keytool the right one with -srcalias NAME.",
	}
}

// replacing returns a command that replaces the target with the output of another, if that succeeds.
func (r conversionRequest) replacing(command string) string {
	command += " >" + machine.QuoteWithSuffix(r.Target, ".new") + " && " + machine.ReplaceCommand(r.Target, ".new")
	return system.Choose("(umask 077 && "+command+")", command)
}

// legacyCiphers returns the algorithms that OpenSSL 3 has moved to its legacy provider, as they appear in a file.
func legacyCiphers() (all []string) {
	const (
		rsadsi = "\x2a\x86\x48\x86\xf7\x0d"
		pkcs   = "\x2a\x86\x48\x86\xf7\x0d\x01"
	)
	for _, n := range "\x01\x02\x05\x06" { // RC4 and RC2 (RFC 7292 appendix C).
		all = append(all, "\x06\x0a"+pkcs+"\x0c\x01"+string(n))
	}
	for _, n := range "\x03\x06\x0a\x0b" { // PBES1 (RFC 8018 appendix A.3).
		all = append(all, "\x06\x09"+pkcs+"\x05"+string(n))
	}
	// DES and RC2 also appear in PBES2 (RFC 8018 appendix B.2), and by name in OpenSSL's older PEM form.
	return append(all, "\x06\x05\x2b\x0e\x03\x02\x07", "\x06\x08"+rsadsi+"\x03\x02",
		"DEK-Info: DES-CBC", "DEK-Info: RC2", "DEK-Info: BF-")
}

// hasLegacyCipher searches instead of parsing, because the algorithms lie inside octet strings, and possibly in BER.
func hasLegacyCipher(file []byte) bool {
	content := slices.Clone(file)
	for block, rest := pem.Decode(file); block != nil; block, rest = pem.Decode(rest) {
		content = append(content, block.Bytes...)
	}
	return slices.ContainsFunc(legacyCiphers(), func(cipher string) bool {
		return bytes.Contains(content, []byte(cipher))
	})
}
