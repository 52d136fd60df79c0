package link

// CheckPath validates the path of a socket that the gateway will dial. Its error wraps ErrPath.
func CheckPath(path string) error { return checkPath(path) }
