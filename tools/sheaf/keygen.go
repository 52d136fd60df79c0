package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"

	"github.com/spf13/cobra"

	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tunnel"
)

// newKeygen returns the subcommand that makes a gateway's key.
func newKeygen() *cobra.Command {
	var next bool
	cmd := &cobra.Command{
		Use:   "keygen FILE",
		Short: "Make a gateway's key and print its fingerprint",
		Long: `keygen makes a new private key, writes it to FILE, readable by its owner only,
and prints the fingerprint by which other gateways know this one: it goes into
their configuration, as fingerprint of the [[peer]]. Where FILE exists, its
fingerprint is printed and nothing is written.

With --next it makes the key that is to follow the one in FILE, as FILE.next, and
says how to change over to it without a restart.

The fingerprint alone is written on standard output, what to do with it on
standard error. The key never has to leave the host.`,
		Example: `  sudo sheaf keygen /etc/sheaf/key
  sudo sheaf keygen --next /etc/sheaf/key`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return cli.UsageError(cmd, fmt.Errorf("%d files given: expected one, such as /etc/sheaf/key", len(args)))
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			path := args[0]
			if next {
				return nextKey(path, cmd.OutOrStdout(), cmd.ErrOrStderr())
			}
			key, done, err := ensureKey(path, cmd.OutOrStdout())
			if err != nil {
				return err
			}
			fmt.Fprintf(cmd.ErrOrStderr(), `The key %s %s.
In the configuration of this gateway:

    key = %q

In the configuration of each gateway that it talks to:

    [[peer]]
    fingerprint = "%v"
`, path, done, absolute(path), key.Fingerprint())
			return nil
		},
	}
	cmd.Flags().BoolVar(&next, "next", false, "make the key that is to follow the one in FILE")
	return cmd
}

// ensureKey makes a key unless it is there, and prints its fingerprint. done says which it was.
func ensureKey(path string, stdout io.Writer) (key tunnel.Key, done string, err error) {
	done = "was there already; nothing was written"
	key, err = tunnel.LoadKey(path)
	if errors.Is(err, fs.ErrNotExist) {
		done = "is written, readable by its owner only"
		if key, err = tunnel.GenerateKey(); err == nil {
			err = key.Save(path)
		}
	}
	if err != nil {
		return key, "", keyTrouble(err, path)
	}
	if _, err := fmt.Fprintln(stdout, key.Fingerprint()); err != nil {
		return key, "", fmt.Errorf("writing the fingerprint on standard output: %w", err)
	}
	return key, done, nil
}

// nextKey makes the key that follows the one at path, and says how to change over.
func nextKey(path string, stdout, stderr io.Writer) error {
	present, err := tunnel.LoadKey(path)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w; --next takes the present key, and a first one is made without it", err)
	}
	if err != nil {
		return keyTrouble(err, path)
	}
	next, done, err := ensureKey(path+".next", stdout)
	if err != nil {
		return err
	}
	fmt.Fprintf(stderr, `The next key %[1]s.next %[2]s.
A reload is SIGHUP, or: systemctl reload sheaf

1. At each gateway that this one talks to, list both in its [[peer]], and reload:

    fingerprint = ["%[3]v", "%[4]v"]

2. Here, move the next key into place, and reload (under systemd: restart):

    mv %[1]s.next %[1]s

3. At each of the others, drop the old one, and reload:

    fingerprint = "%[4]v"
`, path, done, present.Fingerprint(), next.Fingerprint())
	return nil
}

// keyTrouble adds to an error about a key what to do about it.
func keyTrouble(err error, path string) error {
	folder := filepath.Dir(path)
	switch {
	case errors.Is(err, tunnel.ErrPermissions): // says it
	case errors.Is(err, tunnel.ErrKey):
		return fmt.Errorf("%w; name another file, or move this one away", err)
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%w; make the folder first: mkdir -p -m 700 %s", err, folder)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w; run as root, or name a file in a folder of your own", err)
	}
	return err
}

func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}
