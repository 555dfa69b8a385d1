//go:build !linux

package privileges

// RunAs runs f only for a nil user: this system can not test another user's permissions.
func (u *User) RunAs(f func()) {
	if u == nil {
		f()
	}
}

func IsKernelDir(string) bool { return false }
