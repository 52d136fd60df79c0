// Package sandbox runs the rest of a program in private Linux namespaces that end with the program.
//
//	launcher           [Launch] stays on the host, and reports signals through a pipe.
//	  `- init          [Enter] continues in the same program, as process 1 of the namespaces.
//	       |- daemons  [Init.StartDaemon]
//	       `- command  [Init.Run] or [Init.RunShell]
//
// Nothing has to be cleaned up. Init exits when the launcher's pipe closes, even after SIGKILL. The kernel then
// kills all other processes (pid_namespaces(7)), and frees the networks and the private /run.
//
// The sandbox is no security boundary: its processes can use the user's files.

package main
