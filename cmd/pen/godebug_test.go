package main

import (
	"crypto/x509"
	"encoding/pem"
	"testing"
)

// negativeSerial was made by `openssl req -x509 -set_serial -5`. Package x509 cannot make one.
const negativeSerial = `-----BEGIN CERTIFICATE-----
MIIBaTCCARCgAwIBAgIB+zAKBggqhkjOPQQDAjAUMRIwEAYDVQQDDAlsb2NhbGhv
c3QwHhcNMjcwMTA1MjEzMjEyWhcNMjcwMjA0MjEzMjEyWjAUMRIwEAYDVQQDDAls
b2NhbGhvc3QwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNCAAShe6ZjK8h8PINKS8v8
34Wx0QQUVFt51W5Pre+l3WDNzG33y1vb97qdfVN+H+/ceKP9AJjm5fwIgFdCZSUi
adl9o1MwUTAdBgNVHQ4EFgQUXJTJxjZEY8DKihIHC6GUUqDBlWAwHwYDVR0jBBgw
FoAUXJTJxjZEY8DKihIHC6GUUqDBlWAwDwYDVR0TAQH/BAUwAwEB/zAKBggqhkjO
PQQDAgNHADBEAiB7Fm/KT8yVXYxmX1MmyHtaUx1tRC2UfbtnTl4ZpYjDjwIgVhYS
uG1MW7n6KFwIrPU+vQESMfDEFJwQ/4Ok7S4iSe8=
-----END CERTIFICATE-----`

func TestACertificateMayHaveANegativeSerialNumber(t *testing.T) {
	block, _ := pem.Decode([]byte(negativeSerial))
	if _, err := x509.ParseCertificate(block.Bytes); err != nil {
		t.Error(err)
	}
}
