//go:build !linux

package hostsetup

import (
	"errors"
	"io/fs"
	"os"
)

func (p *BrokerProcess) signalSave() error { return errors.ErrUnsupported }

func isFull(string) bool { return false }

func openDatabase(name string) (*os.File, error) { return os.Open(name) }

func copyOwner(*os.File, fs.FileInfo) error { return errors.ErrUnsupported }
