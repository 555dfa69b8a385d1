package proxyproto

import (
	"crypto/tls"
	"encoding/binary"
)

// The flags in the first byte of the TLV field that describes a client's TLS.
const (
	clientSSL      = 0x01 // the client has used TLS
	clientCertConn = 0x02 // a certificate was shown on this connection
	clientCertSess = 0x04 // a certificate was shown in this TLS session
)

// TLSFields returns the TLV fields that describe a client's TLS: ALPN, server name, version, cipher
// and certificate. cipher is OpenSSL's name of the cipher suite. s must have a client's certificate only
// if it has been verified.
func TLSFields(s *tls.ConnectionState, cipher string) []byte {
	b := appendTLV(nil, tlvALPN, s.NegotiatedProtocol)
	b = appendTLV(b, tlvAuthority, s.ServerName)
	about := byte(clientSSL)
	unverified, name := uint32(1), ""
	if len(s.PeerCertificates) > 0 {
		name = s.PeerCertificates[0].Subject.CommonName
		unverified = 0
		about |= clientCertSess
		if !s.DidResume {
			about |= clientCertConn
		}
	}
	value := binary.BigEndian.AppendUint32([]byte{about}, unverified)
	// OpenSSL writes "TLSv1.3" where package tls writes "TLS 1.3".
	value = appendTLV(value, tlvSSLVersion, "TLSv"+tls.VersionName(s.Version)[len("TLS "):])
	value = appendTLV(value, tlvSSLCipher, cipher)
	value = appendTLV(value, tlvSSLCN, name)
	return append(binary.BigEndian.AppendUint16(append(b, tlvSSL), uint16(len(value))), value...)
}
