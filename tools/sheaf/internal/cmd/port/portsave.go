package port

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/pflag"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/tools/sheaf/internal/cli"
)

// ownConfig is the value of a --save without a path.
const ownConfig = "CONFIG"

// A saveFlag is the --save of the port commands, whose path is optional. Package pflag takes an optional value
// only after "=", so it leaves the path of "--save PATH" among the arguments.
type saveFlag struct {
	flags *pflag.FlagSet
	path  string
	next  int // next is the index of the first argument after the flag.
}

func (s *saveFlag) addTo(flags *pflag.FlagSet, usage string) {
	s.flags = flags
	flags.Func("save", usage, s.set)
	flags.Lookup("save").NoOptDefVal = ownConfig
}

func (s *saveFlag) set(path string) error {
	s.path = path
	s.next = s.flags.NArg()
	return nil
}

// takePath makes the argument after a bare flag its path, and returns the other arguments.
func (s *saveFlag) takePath(args []string) []string {
	if s.path != ownConfig || s.next >= len(args) {
		return args
	}
	s.path = args[s.next]
	return slices.Concat(args[:s.next], args[s.next+1:])
}

// places returns the files and directories that the flag selects, if any.
func (s *saveFlag) places(gateway *cli.Gateway) ([]string, error) {
	switch s.path {
	case "":
		return nil, nil
	case ownConfig:
		return configuredPlaces(gateway)
	}
	return []string{s.path}, nil
}

// ownConfiguration reads the configuration of a running gateway.
func ownConfiguration(gateway *cli.Gateway) (*engine.Config, error) {
	path := gateway.ConfigPath()
	cfg, err := cli.LoadConfig(path)
	if err != nil {
		return nil, fmt.Errorf("--save: %w", err)
	}
	control, err := config.ReadControlPath(path)
	if err != nil || !isSameSocket(control, gateway.ControlPath()) {
		return nil, fmt.Errorf("--save: %s is not the configuration of the gateway at %s; name that with -c FILE",
			path, gateway.ControlPath())
	}
	return cfg, nil
}

// configuredPlaces returns a gateway's configuration file, and its port directory if that exists.
func configuredPlaces(gateway *cli.Gateway) ([]string, error) {
	cfg, err := ownConfiguration(gateway)
	if err != nil {
		return nil, err
	}
	places := []string{gateway.ConfigPath()}
	if cfg.VM != nil {
		if _, err := os.Stat(cfg.VM.Directory); err == nil {
			places = append(places, cfg.VM.Directory)
		}
	}
	return places, nil
}

// savedPort returns the definition of a port that returns when the gateway restarts, or nil.
func savedPort(gateway *cli.Gateway, p *config.VMPort) *config.VMPort {
	cfg, err := ownConfiguration(gateway)
	if err != nil {
		return nil
	}
	ports, _ := config.InspectPorts(cfg) // A port with an invalid file does not return.
	i := slices.IndexFunc(ports, func(saved config.VMPort) bool { return saved.Name == p.Name && saved.At == p.At })
	if i < 0 {
		return nil
	}
	return &ports[i]
}

func isSameSocket(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return a == b || (errA == nil && errB == nil && os.SameFile(infoA, infoB))
}

// placeOf returns the directory that already has a file for a port, or else the first place. A port may be defined
// only once.
func placeOf(name string, places []string) string {
	for _, dir := range places {
		if _, err := os.Stat(filepath.Join(dir, name+".toml")); err == nil {
			return dir
		}
	}
	return places[0]
}
