// Command plaintun runs a gateway on the existing TUN interface sheaf0, and uses no netlink to set it up.
// Its last argument is the configuration file, as for "sheaf up -c".
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"log/slog"
	"os"

	"golang.org/x/sys/unix"

	"sheaf/engine"
)

// A port passes one packet at a time, without a virtio header.
type port struct{ *os.File }

func (p port) BatchSize() int { return 1 }

func (p port) Read(bufs [][]byte, sizes []int) (n int, err error) {
	if sizes[0], err = p.File.Read(bufs[0]); err != nil {
		return 0, err
	}
	return 1, nil
}

func (p port) Write(packets [][]byte) (first error) {
	for _, packet := range packets {
		_, err := p.File.Write(packet)
		first = cmp.Or(first, err)
	}
	return first
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK, 0)
	check(err)
	request, err := unix.NewIfreq("sheaf0")
	check(err)
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	check(unix.IoctlIfreq(fd, unix.TUNSETIFF, request))

	cfg, err := engine.LoadConfig(os.Args[len(os.Args)-1])
	check(err)
	gateway, err := engine.NewOn(cfg, slog.Default(), port{os.NewFile(uintptr(fd), "sheaf0")}, nil)
	check(err)
	fmt.Println("up")
	check(gateway.Run(context.Background()))
}
