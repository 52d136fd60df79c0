package bridge

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"

	"golang.org/x/term"

	"sheaf/internal/base/usertext"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/hostsetup"
	"sheaf/tools/sheaf/internal/mosquitto"
)

// maxPassword is the length of MQTT's longest password.
const maxPassword = 1<<16 - 1

// readAccount sets the account at the central broker, from the flags or else from a terminal. Without either, it stays.
func (c *command) readAccount(r *mosquitto.Recipe) (err error) {
	asks := cli.IsTerminal(c.InOrStdin()) && c.passwordFile == ""
	user := r.User
	if c.Flags().Changed("user") {
		user = c.given.User
	} else if asks {
		if user, err = c.ask(fmt.Sprintf("User name at the central broker [%s]: ", cmp.Or(r.User, "none")),
			readLine); err != nil {
			return err
		}
		user = cmp.Or(strings.TrimSpace(user), r.User)
	}
	if user != r.User {
		r.User = user
		r.Password = ""
	}
	switch {
	case c.passwordFile != "":
		r.Password, err = readPasswordFile("--password-file", c.passwordFile)
	case asks && user != "":
		empty := "none"
		if r.Password != "" {
			empty = "unchanged"
		}
		var typed string
		typed, err = c.ask(fmt.Sprintf("Password of %s [%s]: ", user, empty), c.readHidden)
		r.Password = cmp.Or(typed, r.Password)
	}
	return err
}

// readDevicePassword returns "" if no password is given or needed.
func (c *command) readDevicePassword(plan *hostsetup.BridgePlan) (string, error) {
	switch {
	case c.devicePasswordFile != "":
		password, err := readPasswordFile("--device-password-file", c.devicePasswordFile)
		if err != nil {
			return "", err
		}
		return password, plan.CheckDevicePassword(password)
	case !plan.NeedsDevicePassword():
		return "", nil
	case !cli.IsTerminal(c.InOrStdin()):
		return "",
			errors.New("the devices need a password for this site's broker; run the command at a terminal, or add --device-password-file")
	}
	for {
		password, err := c.ask(
			fmt.Sprintf("Choose a password for the devices, whose user name is %q: ", mosquitto.DeviceUser),
			c.readHidden,
		)
		if err != nil {
			return "", err
		}
		again, err := c.ask("Repeat it: ", c.readHidden)
		if err != nil || (password != "" && password == again) {
			return password, err
		}
		c.PrintErrln("The passwords are empty or differ.")
	}
}

// readPasswordFile returns the only line of a file. Its errors never quote the content.
func readPasswordFile(flag, path string) (string, error) {
	text, err := usertext.ReadFile(path, 4*maxPassword) // UTF-16 and line endings need room.
	password := strings.TrimRight(string(text), "\r\n")
	switch {
	case err != nil:
		return "", fmt.Errorf("%s: %w", flag, err)
	case password == "":
		return "", fmt.Errorf("%s: %s is empty", flag, path)
	case strings.ContainsAny(password, "\r\n\x00") || len(password) > maxPassword:
		return "", fmt.Errorf("%s: %s must hold only the password, on one line of at most %d bytes",
			flag, path, maxPassword)
	}
	return password, nil
}

// ask prints a question, and reads the answer from standard input, which must be a terminal.
func (c *command) ask(question string, read func(*os.File) (string, error)) (string, error) {
	c.PrintErr(question)
	answer, err := read(c.InOrStdin().(*os.File))
	if err != nil {
		return "", fmt.Errorf("no answer was typed, so nothing was changed: %w", err)
	}
	return answer, nil
}

// readLine reads no further than the end of the line, because the next answer may have been typed already.
func readLine(terminal *os.File) (string, error) {
	var line []byte
	for b := make([]byte, 1); ; line = append(line, b[0]) {
		if _, err := io.ReadFull(terminal, b); err != nil || b[0] == '\n' {
			return string(line), err
		}
	}
}

// readHidden reads a line without an echo. An interruption turns the echo on again.
func (c *command) readHidden(terminal *os.File) (string, error) {
	fd := int(terminal.Fd())
	state, err := term.GetState(fd)
	if err != nil {
		return "", err
	}
	ctx, stop := signal.NotifyContext(c.Context(), os.Interrupt)
	defer stop()
	defer c.PrintErrln()
	var line []byte
	done := make(chan error, 1)
	go func() {
		var err error
		line, err = term.ReadPassword(fd)
		done <- err
	}()
	select {
	case err := <-done:
		return string(line), err
	case <-ctx.Done():
		return "", errors.Join(errors.New("interrupted"), term.Restore(fd, state))
	}
}
