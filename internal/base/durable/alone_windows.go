package durable

import (
	"fmt"
	"os"
	"syscall"
)

// OpenAlone opens or makes a regular file, unless another process has it open by OpenAlone.
func OpenAlone(path string) (*os.File, error) {
	const sharingViolation = syscall.Errno(32) // ERROR_SHARING_VIOLATION of winerror.h
	name, err := syscall.UTF16PtrFromString(path)
	if err != nil {
		return nil, err
	}
	h, err := syscall.CreateFile(name, syscall.GENERIC_READ|syscall.GENERIC_WRITE, syscall.FILE_SHARE_READ, nil,
		syscall.OPEN_ALWAYS, syscall.FILE_FLAG_OPEN_REPARSE_POINT, 0)
	switch {
	case err == sharingViolation:
		return nil, fmt.Errorf("%s is %w", path, ErrInUse)
	case err != nil:
		return nil, &os.PathError{Op: "open", Path: path, Err: err}
	}
	return os.NewFile(uintptr(h), path), nil
}
