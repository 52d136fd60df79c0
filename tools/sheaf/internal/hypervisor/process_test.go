package hypervisor

import (
	"fmt"
	"strings"
	"testing"
)

const processStatus = "Name:\tqemu\nUid:\t1\t2\t3\t107\nGid:\t1\t2\t3\t108\nGroups:\t5 6 \nCapEff:\t0000000000000000\n"

func TestProcessOfASocket(t *testing.T) {
	files := make(map[string]string)
	for id, line := range map[int]string{
		1: "sudo qemu-system-x86_64 -chardev socket,path=/s/a",
		2: "/usr/bin/qemu-system-x86_64 -chardev socket,path=/s/a.sock,reconnect=1",
		3: "/usr/libexec/qemu-kvm -chardev socket,path=/s/a",
		4: `kvm -netdev {"addr":{"path":"/s/b"}} -chardev socket,path=/s/c,,d`,
		5: "cloud-hypervisor --net socket=/s/e,mac=" + mac,
		6: "qemu path=/s/f " + strings.Repeat("x", maxProcessFile-len("qemu path=/s/f  ")),
		7: "qemu path=/s/g " + strings.Repeat("x", maxProcessFile),
	} {
		files[fmt.Sprintf("/proc/%d/cmdline", id)] = strings.ReplaceAll(line+" ", " ", "\x00")
		files[fmt.Sprintf("/proc/%d/status", id)] = processStatus
	}
	files["/proc/5/status"] = strings.Replace(processStatus, "0000000000000000", "000001ffffffffff", 1)
	all := FindProcesses(machineWith(t, files))
	for socket, want := range map[string]int{"/s/a.sock": 2, "/s/a": 3, "/s/b": 4, "/s/c,d": 4, "/s/e": 5, "/s/f": 6, "/s/g": 0, "/a": 0, "/s/(\xff": 0} {
		switch p := all.Using(socket); {
		case p == nil && want == 0:
		case p == nil || p.ID != want || fmt.Sprint(p.User) != "{107 [108 5 6]}" || p.IsPrivileged != (want == 5):
			t.Errorf("%s: got %.100v, want process %d", socket, p, want)
		}
	}
}

func FuzzParseStatus(f *testing.F) {
	f.Add(processStatus)
	f.Add("Uid: 1\nGid:")
	f.Fuzz(func(t *testing.T, text string) {
		if p, ok := parseStatus(text); ok && len(p.User.Groups) == 0 {
			t.Errorf("got %v, without a primary group", p)
		}
	})
}
