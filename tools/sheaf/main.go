// Sheaf binds alike pub-sub packets together at one end of a WAN link and hands
// the original packets out again at the other end.
//
//	sheaf up                       bring a gateway up
//	sheaf down                     remove the routes that a gateway leaves behind
//	sheaf status                   peers, lanes and savings of a running gateway
//	sheaf ping PEER                round trips of the link and of each lane
//	sheaf route list|add|del       pub-sub subnets of a running gateway
//	sheaf port list|add|del        virtual machines of a running gateway
//	sheaf doctor                   what keeps a gateway from working; how to mend it
//	sheaf bugreport                what a report of a fault needs, without secrets
//	sheaf keygen FILE              make a gateway's key
//	sheaf replay capture.pcap      what it would save on this traffic
//	sheaf version                  which build this is
//
// Each subcommand is a file of its own, named after it. All of them report
// errors on standard error, one a line, and exit with 2 where the command line
// or a file could not be used; 1 is for what a subcommand is asked to find out.
package main

import (
	"io"
	"os"

	"github.com/spf13/cobra"

	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/replaycmd"
)

func main() {
	os.Exit(run(os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}

// run runs the command line and returns the exit code.
func run(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	return cli.Execute(newRoot(), args, stdin, stdout, stderr)
}

func newRoot() *cobra.Command {
	root := &cobra.Command{
		Use:   "sheaf",
		Short: "Merges alike pub-sub packets across a WAN link, byte for byte",
		Long: `sheaf binds alike pub-sub packets together at one end of a WAN link and hands
the original packets out again at the other end, byte for byte.`,
	}
	root.AddCommand(newUp(), newDown(), newStatus(), newRoute(), newPort(), newDoctor(), newKeygen(), replaycmd.New())
	root.AddCommand(newPing(), newBugreport(), newVersion(), newMan())
	return root
}
