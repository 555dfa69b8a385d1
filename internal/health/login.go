package health

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"pen/internal/base/plaintext"
)

// Login is who a check logs in as. Without a password, a server that refuses the login passes,
// because it has shown that it is alive. With one, the login has to succeed.
type Login struct {
	User     string // empty: pen, and for Redis its default user
	Password Password
	Database string // of PostgreSQL; empty: postgres
	// Withheld says why a password that the settings ask for is not here. It becomes part of the
	// reason if the check cannot do without.
	Withheld string
	// Hint says in a reason where the login is set; empty: by the keywords of a service.
	Hint string
}

// Password is a secret that does not show when it is formatted.
type Password string

// String returns a placeholder.
func (Password) String() string { return "(password)" }

// MaxPassword bounds the file of a password, in bytes.
const MaxPassword = 1024

// ParsePassword takes a password from the contents of its file: one line, with or without its end.
// The error quotes nothing.
func ParsePassword(contents []byte) (Password, error) {
	line := strings.TrimRight(plaintext.Of(contents), "\r\n")
	switch {
	case line == "":
		return "", errors.New("it is empty")
	case strings.ContainsAny(line, "\r\n\x00"):
		return "", errors.New("it must hold the password on one line, and nothing else")
	}
	return Password(line), nil
}

func (l Login) user() string { return cmp.Or(l.User, "pen") }

// quote is quote for what a server says after it has got the password, which it might repeat.
func (l Login) quote(text string) string {
	if l.Password != "" {
		text = strings.ReplaceAll(text, string(l.Password), l.Password.String())
	}
	return quote(text)
}

// refused is the error for a login that the check needs and did not get.
func (l Login) refused(answer string) error {
	const format = "the check cannot log in: %s (%s)"
	if l.Withheld != "" {
		return &failure{fmt.Sprintf(format, l.quote(answer), l.Withheld), errors.Join(ErrMismatch, errWithheld)}
	}
	return mismatch(format, l.quote(answer), cmp.Or(l.Hint, "see health_user and health_password_file"))
}

// errWithheld does not take down a server whose last check has passed. Otherwise a reload on one
// node would end the service on another, whose file is yet to be reloaded.
var errWithheld = errors.New("the password is withheld")
