//go:build linux

package lab

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// StartMosquitto starts the broker on a site's LAN and returns its address.
func (s *Site) StartMosquitto(lines ...string) netip.AddrPort {
	s.LAN.Lab.T.Helper()
	s.StartMosquittoWith(nil, lines...)
	return netip.AddrPortFrom(s.Host4, 1883)
}

// StartMosquittoWith is like StartMosquitto, with variables in the broker's environment, NAME=VALUE.
func (s *Site) StartMosquittoWith(env []string, lines ...string) *Process {
	l := s.LAN.Lab
	l.T.Helper()
	config := filepath.Join(l.Dir, s.LAN.Name+"-mosquitto.conf")
	lines = append([]string{
		"listener 1883 " + s.Host4.String(),
		"listener 1883 " + s.Host6.String(),
		"allow_anonymous true",
		"persistence false",
		"user root",
		"max_queued_messages 0",
		"log_type error", "log_type warning",
	}, lines...)
	if err := os.WriteFile(config, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
		l.T.Fatal(err)
	}
	broker := Launch(l.T, "mosquitto",
		s.LAN.Command("sh", "-c", "ulimit -n $(ulimit -Hn); exec env "+strings.Join(env, " ")+" mosquitto -c "+config))
	Eventually(l.T, HangGuard, func() string {
		if out, err := s.LAN.Try("mosquitto_pub", "-h", s.Host4.String(), "-t", "hello", "-m", "hello"); err != nil {
			return out
		}
		return ""
	})
	return broker
}

// RequireProgram fails the test if a program is not installed, and names its Debian package.
func (l *Lab) RequireProgram(path, debian string) {
	l.T.Helper()
	if _, err := exec.LookPath(path); err != nil {
		l.T.Fatalf("end to end: %s is not installed; the Debian package is %s", path, debian)
	}
}

// StartRabbitMQ starts RabbitMQ with AMQP, STOMP and the extra configuration lines. Its files are in the lab's
// directory. The test starts Erlang's port mapper itself, because RabbitMQ would start it as a daemon that
// outlives the test.
func (s *Site) StartRabbitMQ(lines ...string) *Process {
	const server = "/usr/lib/rabbitmq/bin/rabbitmq-server" // The wrapper in PATH would switch users.
	l := s.LAN.Lab
	l.T.Helper()
	l.RequireProgram(server, "rabbitmq-server")
	dir := filepath.Join(l.Dir, "rabbitmq")
	if err := os.Mkdir(dir, 0o700); err != nil {
		l.T.Fatal(err)
	}
	for name, lines := range map[string][]string{
		"rabbitmq.conf": append([]string{
			fmt.Sprintf("listeners.tcp.1 = %s:5672", s.Host4),
			fmt.Sprintf("stomp.listeners.tcp.1 = %s:61613", s.Host4),
			"loopback_users = none",
			"disk_free_limit.absolute = 1MB",
			"log.file = false",
			"log.console = true",
			"log.console.level = warning",
		}, lines...),
		"plugins":         {"[rabbitmq_stomp]."},
		"advanced.config": {"[]."},
		"env.conf":        nil,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
			l.T.Fatal(err)
		}
	}
	// RabbitMQ also obeys variables without its prefix, such as LOGS, so it inherits only the PATH.
	env := []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "ERL_EPMD_ADDRESS=127.0.0.1",
		"RABBITMQ_NODENAME=sheaf@localhost",
		"RABBITMQ_CONF_ENV_FILE=" + dir + "/env.conf",
		"RABBITMQ_CONFIG_FILE=" + dir + "/rabbitmq.conf",
		"RABBITMQ_ADVANCED_CONFIG_FILE=" + dir + "/advanced.config",
		"RABBITMQ_ENABLED_PLUGINS_FILE=" + dir + "/plugins",
		"RABBITMQ_MNESIA_BASE=" + dir + "/mnesia",
		"RABBITMQ_LOG_BASE=" + dir,
		"RABBITMQ_PID_FILE=" + dir + "/pid",
		// This makes the script exec the server.
		"RABBITMQ_ALLOW_INPUT=1", "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-noinput",
	}
	start := func(program string, ports ...int) *Process {
		cmd := s.LAN.Command(program)
		cmd.Env = env
		cmd.Dir = dir
		p := Launch(l.T, filepath.Base(program), cmd)
		for _, port := range ports {
			s.LAN.AwaitListening(fmt.Sprint(":", port))
		}
		return p
	}
	start("epmd", 4369)
	return start(server, 5672, 61613)
}

// StartRedis starts redis-server.
func (s *Site) StartRedis() {
	s.LAN.Lab.T.Helper()
	s.StartRedisWith(nil)
}

// StartRedisWith is like StartRedis, with variables in its environment, NAME=VALUE, and more arguments.
func (s *Site) StartRedisWith(env []string, args ...string) {
	l := s.LAN.Lab
	l.T.Helper()
	l.RequireProgram("redis-server", "redis-server")
	all := append(slices.Clone(env), "redis-server", "--bind", s.Host4.String(), "--port", "6379",
		"--protected-mode", "no", "--save", "", "--appendonly", "no", "--dir", l.Dir)
	Launch(l.T, "redis-server", s.LAN.Command("env", append(all, args...)...))
	s.LAN.AwaitListening(":6379")
}

// StartNATS starts nats-server, with JetStream and more arguments.
func (s *Site) StartNATS(args ...string) {
	l := s.LAN.Lab
	l.T.Helper()
	l.RequireProgram("nats-server", "nats-server")
	args = append(args, "-a", s.Host4.String(), "-p", "4222", "-js", "-sd", l.Dir+"/jetstream")
	Launch(l.T, "nats-server", s.LAN.Command("nats-server", args...))
	s.LAN.AwaitListening(":4222")
}
