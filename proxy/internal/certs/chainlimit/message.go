package chainlimit

import (
	"bytes"
	"crypto/tls"
	"reflect"
	"unsafe"

	"golang.org/x/crypto/cryptobyte"
)

// typeCertificate is the type of the handshake message Certificate.
const typeCertificate = 11

// hand is the field in which a tls.Conn collects decrypted handshake messages.
var hand, _ = reflect.TypeFor[tls.Conn]().FieldByName("hand")

// lastMessage returns the handshake message that conn has taken last. It must be called from a hook of
// conn's handshake. The type is 0 if the message is no longer there.
func lastMessage(conn *tls.Conn) (kind uint8, body cryptobyte.String) {
	if !isReviewed || len(hand.Index) != 1 || hand.Type != reflect.TypeFor[bytes.Buffer]() {
		return 0, nil
	}
	// Package tls takes only whole messages, so what has been read begins with one.
	taken := cryptobyte.String(alreadyRead(*(*bytes.Buffer)(unsafe.Add(unsafe.Pointer(conn), hand.Offset))))
	for !taken.Empty() {
		if !taken.ReadUint8(&kind) || !taken.ReadUint24LengthPrefixed(&body) {
			return 0, nil
		}
	}
	return kind, body
}

// alreadyRead returns the bytes that b still holds before its unread ones. b is a copy, since it is reset.
func alreadyRead(b bytes.Buffer) []byte {
	n := b.Cap() - cap(b.Bytes())
	b.Reset()
	return b.AvailableBuffer()[:n]
}

// certificatesIn returns the certificates in a handshake message. Only the message Certificate has any.
func certificatesIn(kind uint8, body cryptobyte.String) (all [][]byte) {
	if kind != typeCertificate {
		return nil
	}
	// In TLS 1.2, the list fills the message. TLS 1.3 puts an empty context before it, which makes the
	// length too small when it is read in that way, and adds extensions to each entry.
	var list, certificate, extensions cryptobyte.String
	rest := body
	rest.ReadUint24LengthPrefixed(&list)
	isTLS13 := !rest.Empty()
	if isTLS13 {
		body.Skip(1)
		body.ReadUint24LengthPrefixed(&list)
	}
	for list.ReadUint24LengthPrefixed(&certificate) {
		all = append(all, certificate)
		if isTLS13 {
			list.ReadUint16LengthPrefixed(&extensions)
		}
	}
	return all
}
