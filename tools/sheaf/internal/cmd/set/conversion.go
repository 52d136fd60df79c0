package set

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"

	"sheaf/engine/config/setkeys"
	"sheaf/engine/credentials/brokercert"
	"sheaf/internal/base/system"
	"sheaf/tools/sheaf/internal/base/display"
)

// This file explains how to convert the key stores that the flags name.

// A conversionError lists the files that must be converted before the command can be repeated.
type conversionError struct {
	// files has a clause about each, and steps the lines that convert them.
	files, steps []string
	// repeat is the command with the converted files, and renewal says what a renewal needs.
	repeat, renewal string
}

func (e *conversionError) Error() string {
	return strings.Join(e.files, ", and ") + ", which the hub cannot read"
}

// writeAdvice writes what follows the error.
func (e *conversionError) writeAdvice(w io.Writer) {
	fmt.Fprintln(w, system.Choose("To convert to PEM, run as root:", "To convert to PEM, run:"))
	fmt.Fprintln(w, strings.Join(e.steps, "\n"))
	readers := system.Choose("Only root", "Whoever can read the directory's files")
	fmt.Fprintf(w, "%s can read the result, which has no passphrase. Then run:\n  %s\n%s\n", readers, e.repeat, e.renewal)
}

// explainFiles returns a *conversionError if a flag names a key store, and otherwise the error from reading the files.
func (c *command) explainFiles(server string, readErr error) error {
	config, err := filepath.Abs(c.gateway.ConfigPath())
	if err != nil {
		return readErr
	}
	host, _, _ := net.SplitHostPort(server) // The server has its standard spelling.
	target := filepath.Join(filepath.Dir(config), filepath.Base(brokercert.CopiesFor(config).Path(server)))
	e := conversionError{renewal: "If the CA is ever renewed, repeat its conversion."}
	broker, err := e.convert(c.broker, conversionRequest{Target: target, Host: host}, true)
	if err != nil {
		return err
	}
	ca, err := e.convert(c.clientCA, conversionRequest{Target: brokercert.CACopyBeside(target), Host: host}, false)
	if err != nil {
		return err
	}
	if len(e.files) == 0 {
		return explainOwner(readErr, os.Geteuid(), c.shell.Sudo)
	}
	words := append(c.safeArguments(), "--certificate", broker.certificate.path, "--key", broker.key.path)
	if ca.isComplete() {
		words = append(words, "--client-ca", ca.certificate.path, "--client-ca-key", ca.key.path)
	}
	for i := range words {
		words[i] = display.ShellQuote(words[i])
	}
	e.repeat = c.commandLine(strings.Join(words, " "))
	return &e
}

// convert adds the conversions that a certificate and its key need, and returns the files to name afterwards.
func (e *conversionError) convert(files pairFlags, r conversionRequest, isBroker bool) (_ pairFlags, err error) {
	if !files.isComplete() {
		return files, nil
	}
	if files.certificate.path, files.key.path, err = files.absolute(); err != nil {
		return files, err
	}
	r.Source = files.certificate.path
	conversion, err := planConversion(r)
	if err == nil && conversion != nil && !conversion.IsOnlyKey {
		e.add(r.Source, conversion, isBroker)
		files.certificate.path = r.Target
		if files.key.path == r.Source {
			return pairFlags{files.certificate, files.certificate}, nil
		}
	}
	if err == nil {
		r.Source, r.Target = files.key.path, strings.TrimSuffix(r.Target, ".pem")+".key"
		conversion, err = planConversion(r)
	}
	if err != nil {
		return files, fmt.Errorf("%s: %w", r.Source, err)
	}
	if conversion != nil {
		e.add(r.Source, conversion, isBroker)
		files.key.path = r.Target
	}
	return files, nil
}

func (e *conversionError) add(source string, c *keyConversion, isBroker bool) {
	e.files = append(e.files, source+" "+c.What)
	e.steps = append(e.steps, "  "+c.Command)
	if c.Remark != "" {
		e.steps = append(e.steps, c.Remark)
	}
	const effect = " The hub reads the new file by itself. " +
		"While it lacks the broker's current certificate, the devices stay encrypted and save little."
	switch {
	case !isBroker:
	case c.RenewsItself:
		e.renewal = "Traefik renews the certificate by itself, so repeat the conversion every hour, for example in root's crontab." + effect
	case c.IsOnlyKey:
		e.renewal = "Repeat the conversion after each renewal that changes the key." + effect
	default:
		e.renewal = "Repeat the conversion after each renewal." + effect
	}
}

// safeArguments returns the command's changes. It spells the servers again, because a URL may hold a password.
func (c *command) safeArguments() (words []string) {
	for _, argument := range c.arguments {
		if change, _ := setkeys.ParseSet(argument); len(change.Adopts()) > 0 { // The argument is valid.
			name, _, _ := strings.Cut(argument, "=")
			argument = name + "=" + strings.Join(change.Adopts(), ",")
		}
		words = append(words, argument)
	}
	for _, key := range c.unset {
		words = append(words, "--unset", key)
	}
	if c.reconnect {
		words = append(words, "--reconnect")
	}
	return words
}
