package health

import (
	"crypto/md5"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/xdg-go/scram"
)

// The authentication requests, see "Message Formats" in PostgreSQL's manual.
const (
	postgresAuthOK       = 0
	postgresCleartext    = 3
	postgresMD5          = 5
	postgresSASL         = 10
	postgresSASLContinue = 11
	postgresSASLFinal    = 12
)

// maxIterations bounds the work that a server can demand for SCRAM, which no timeout interrupts.
// PostgreSQL's default is 4096.
const maxIterations = 1_000_000

// postgresAuth answers the authentication requests of one login.
type postgresAuth struct {
	Login
	scram *scram.ClientConversation
}

// answer returns the password message for a request; empty if none is due.
func (a *postgresAuth) answer(method uint32, data []byte) (string, error) {
	switch method {
	case postgresCleartext:
		return string(a.Password) + "\x00", nil
	case postgresMD5:
		stored := fmt.Appendf(nil, "%x", md5.Sum([]byte(string(a.Password)+a.user())))
		return fmt.Sprintf("md5%x\x00", md5.Sum(append(stored, data...))), nil
	case postgresSASL:
		const mechanism = "SCRAM-SHA-256"
		if a.scram != nil || !slices.Contains(strings.Split(string(data), "\x00"), mechanism) {
			break
		}
		first, err := a.beginSCRAM()
		return mechanism + "\x00" + string(binary.BigEndian.AppendUint32(nil, uint32(len(first)))) + first, err
	case postgresSASLContinue, postgresSASLFinal:
		return a.continueSCRAM(string(data))
	}
	return "", mismatch("the server asks for an authentication method (%d) that the check does not have: use scram-sha-256", method)
}

func (a *postgresAuth) beginSCRAM() (string, error) {
	// The server takes the user from the startup message, and a password that SASLprep refuses as
	// it is.
	client, err := scram.SHA256.NewClient("", string(a.Password), "")
	if err != nil {
		if client, err = scram.SHA256.NewClientUnprepped("", string(a.Password), ""); err != nil {
			return "", failed("SCRAM: %s", a.quote(err.Error()))
		}
	}
	a.scram = client.WithMinIterations(1).NewConversation()
	return a.continueSCRAM("")
}

func (a *postgresAuth) continueSCRAM(challenge string) (string, error) {
	if a.scram == nil {
		return "", errNotPostgres
	}
	for field := range strings.SplitSeq(challenge, ",") {
		if count, ok := strings.CutPrefix(field, "i="); ok {
			if n, _ := strconv.Atoi(count); n > maxIterations {
				return "", mismatch("the server asks for more than %d iterations of SCRAM", maxIterations)
			}
		}
	}
	response, err := a.scram.Step(challenge)
	if err != nil {
		return "", failed("SCRAM: %s", a.quote(err.Error()))
	}
	return response, nil
}
