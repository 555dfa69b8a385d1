// Package linefile parses the file that a `path` or `auth` line names, so that users, keys and texts are
// read, watched and compared in one way.
package linefile

import (
	"pen/internal/base/plaintext"
	"pen/proxy/internal/apikeys"
	"pen/proxy/internal/htpasswd"
	"pen/proxy/internal/textset"
	"pen/state"
)

// Kind is the format of a file. Its value is what messages call the line.
type Kind string

// The kinds of files.
const (
	Users Kind = "auth basic"
	Keys  Kind = "auth bearer"
	Texts Kind = "if header"
)

// KindOf returns the format of the File of a line that has one.
func KindOf(line state.Restriction) Kind {
	switch line.Kind {
	case state.RestrictBasic:
		return Users
	case state.RestrictBearer:
		return Keys
	}
	return Texts
}

// Contents are one version of a file. Of the first three fields, only that of its Kind is set.
// They are safe for concurrent use.
type Contents struct {
	Users *htpasswd.File
	Keys  *apikeys.File
	Texts *textset.Set

	Idle []IdleLine
}

// Parse reads a file. An empty one is valid. No error quotes the file.
func Parse(kind Kind, text []byte) (c *Contents, err error) {
	c = &Contents{}
	switch kind {
	case Users:
		c.Users, err = htpasswd.Parse(text)
	case Keys:
		c.Keys, err = apikeys.Parse(text)
	case Texts:
		c.Texts, err = textset.Parse(text)
	}
	if err != nil {
		return nil, err
	}
	c.Idle = idleLines(kind, text)
	return c, nil
}

// A Credential is a line of a file of users or keys.
type Credential struct {
	Name   string
	Secret string // the hash of the password, or the key; empty if a lock has taken its place
	Locked bool
}

// Credentials returns the lines of a file of Users or Keys, in their order. It does not check them.
func Credentials(kind Kind, text []byte) (all []Credential) {
	split := htpasswd.SplitLine
	if kind == Keys {
		split = apikeys.SplitLine
	}
	for _, line := range plaintext.Entries(text) {
		name, secret, locked := split(line)
		all = append(all, Credential{Name: name, Secret: secret, Locked: locked})
	}
	return all
}

// Entries returns the names of the users or keys, or the texts, sorted. The caller must not change them.
func (c *Contents) Entries() []string {
	if c.Texts != nil {
		return c.Texts.Texts()
	}
	names, _ := c.Since(&Contents{Users: &htpasswd.File{}, Keys: &apikeys.File{}})
	return names
}

// Since returns the sorted names that old lacks, and those whose password or keys differ in old. Both files
// must be of one kind. Texts have no names.
func (c *Contents) Since(old *Contents) (added, changed []string) {
	switch {
	case c.Users != nil:
		return c.Users.Since(old.Users)
	case c.Keys != nil:
		return c.Keys.Since(old.Keys)
	}
	return nil, nil
}

// Inherit takes over the passwords that old remembers. old may be nil.
func (c *Contents) Inherit(old *Contents) {
	if old != nil {
		c.Users.Inherit(old.Users)
	}
}
