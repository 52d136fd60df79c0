// Demo shows the main job on one machine, without root: a broker, its
// subscribers and publishers, and between them two gateways joined over QUIC on
// loopback, each with an end in userspace.
//
//	100 subscribers, 20 publishers
//	   -> unix socket -> gateway: stack, merger
//	         ~~~~ QUIC through a relay that counts: the link ~~~~
//	                 gateway: expander, stack -> broker
//
// Further pairs of gateways carry an ordinary site at the same time, in packet mode and in split mode.
//
// Every message that a subscriber gets is checked: each of what was published
// arrives once, in order, with the bytes that were sent; else it exits with 1. Ctrl-C ends
// it early. It is a program of its own so that no broker is linked into a gateway.
//
// With -tun, it instead runs the user's shell or command beside two gateways with TUN interfaces, in private
// namespaces. The files whose names start with "tun" have that mode.
//
// # The sandbox
//
// The files whose names start with "sandbox" run the rest of the program in private Linux namespaces that end with it.
//
//	launcher           launchSandbox stays on the host, and reports signals through a pipe.
//	  `- init          enterSandbox continues in the same program, as process 1 of the namespaces.
//	       |- daemons  sandboxInit.StartDaemon
//	       `- command  sandboxInit.Run or sandboxInit.RunShell
//
// Nothing has to be cleaned up. The init process exits when the launcher's pipe closes, even after SIGKILL. The kernel
// then kills all other processes (pid_namespaces(7)), and frees the networks and the private /run.
//
// The sandbox is no security boundary: its processes can use the user's files.
package main
