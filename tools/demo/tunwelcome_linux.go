package main

import (
	"fmt"
	"io"
	"os/exec"
)

const welcome = `Two gateways and an MQTT broker are running in a private network:

  site (this shell)            hub                           broker
  sheaf0 10.99.0.2 ~~ link ~~  sheaf0 10.99.0.1, 10.2.0.1 -- 10.2.0.10:1883

Try these commands, without sudo, or start your own client:

    mosquitto_sub -h 10.2.0.10 -t 'plant/#' -v
    mosquitto_rr -h 10.2.0.10 -t hello -e hello -m "through the tunnel"
    seq -f '{"reading":%g}' 1000 | mosquitto_pub -h 10.2.0.10 -t meter -q 1 -l
    ping -c 3 10.2.0.10
    ip route
    sheaf status

The first one shows sample readings until you press Ctrl-C. This shell has your
files, but no other network. Type "exit" to see the bytes and remove the tunnel.
`

// suggestedPrograms lists a program of each Debian package that the welcome needs.
var suggestedPrograms = []struct{ name, debianPackage string }{
	{"mosquitto_sub", "mosquitto-clients"},
	{"ping", "iputils-ping"},
	{"ip", "iproute2"},
}

// printWelcome says what to try in the shell, and which programs are missing for that.
func printWelcome(w io.Writer) {
	_, _ = io.WriteString(w, welcome)
	for _, p := range suggestedPrograms {
		if _, err := exec.LookPath(p.name); err != nil {
			fmt.Fprintf(w, "%s is missing: install it from another terminal (on Debian, %s).\n",
				p.name, p.debianPackage)
		}
	}
	fmt.Fprintln(w)
}
