package program

import (
	"fmt"
	"os/user"
	"strconv"
)

// User is an account of a Unix system.
type User struct {
	UID        uint32
	groups     []uint32 // the primary one first
	name, home string
}

// LookupUser finds a user by name or number.
func LookupUser(name string) (*User, error) {
	u, err := user.Lookup(name)
	if err != nil {
		if u, _ = user.LookupId(name); u == nil {
			return nil, err
		}
	}
	groups, err := u.GroupIds()
	if err != nil {
		return nil, err
	}
	var ids []uint32
	for _, text := range append([]string{u.Uid, u.Gid}, groups...) {
		id, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return nil, fmt.Errorf("user %s: %w", name, err)
		}
		ids = append(ids, uint32(id))
	}
	return &User{ids[0], ids[1:], u.Username, u.HomeDir}, nil
}
