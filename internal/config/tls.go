package config

import (
	"fmt"
	"slices"
	"strings"

	"pen/internal/base/textfmt"
	"pen/state"
)

// tlsKeywords configure TLS termination. The file names are replicated; each node has its own
// files.
var tlsKeywords = []Keyword{
	certificateKeyword(),
	fileKeyword(state.OptTLSKey, "FILE", "private key in PEM for the first file of ssl_certificate").
		with(Traits{
			Side: AtListener, Guards: true, Needs: []Need{NeedCertificateFile}, Prepares: true, NeedsMachine: true,
			WayToHaveBoth: "put each key beside its certificate, such as a.key for a.crt",
		}),
	fileKeyword(state.OptTLSCAFile, "FILE", "CA certificates for verifying clients and completing the chain").
		with(Traits{
			Side: AtHandshake, Guards: true, Needs: []Need{NeedTLSOnTheWay, NeedUseOfCAs}, NeedsMachine: true,
			WayToHaveBoth: "join both files into one",
		}),
	fileKeyword(state.OptTLSCAPath, "DIR", "directory of CA certificates").
		with(Traits{Side: AtHandshake, Guards: true, Needs: []Need{NeedTLSOnTheWay, NeedUseOfCAs}, NeedsMachine: true}),
	fileKeyword(state.OptTLSCRLFile, "FILE", "lists of revoked client certificates, in PEM or DER").
		with(Traits{
			Side: AtHandshake, Guards: true, Needs: []Need{NeedTLSOnTheWay, NeedClientCertificates}, NeedsMachine: true,
			WayToHaveBoth: "join both files into one, in PEM",
		}),
	{
		Name: "ssl_client_certificate", Kind: KindReplicated, PerService: true, NotOriginal: true,
		Args: []Arg{{Name: "WHETHER", Type: TypeEnum, Among: clientCertificates}},
		Help: "whether clients must present a certificate",
		Side: AtHandshake, Guards: true, Needs: []Need{NeedTLSOnTheWay},
		ops: func(s *Statement, _ *environment) ([]state.Op, error) {
			return enumOps(s, state.OptTLSClient, clientCertificates), nil
		},
		reply: func(s *Statement, v *state.View, _ *Local) string {
			return line(clientCertificates[settings(s, v).TLS.Client])
		},
	},
	{
		Name: "ssl_ciphers", Kind: KindReplicated, PerService: true, BareAllowed: true,
		Args: []Arg{{Name: "LIST", Type: TypeText, Optional: true, public: true}},
		Help: "TLS 1.2 ciphers, by their OpenSSL names",
		Side: AtListener, Guards: true, Needs: []Need{NeedTLS}, WayToHaveBoth: "join both lists with a colon",
		ops: func(s *Statement, _ *environment) ([]state.Op, error) {
			list := ""
			if len(s.Args) > 0 {
				list = s.Args[0].Text
			}
			return []state.Op{set(s, state.OptTLSCiphers, state.Text(list))}, nil
		},
	},
	{
		Name: "ssl_option", Kind: KindReplicated, Negatable: true, PerService: true,
		Args: []Arg{{Name: "WORD", Type: TypeText, public: true}},
		Help: "turn off a TLS version, with no_tlsv1.2 or no_tlsv1.3",
		Side: AtListener, Guards: true, Needs: []Need{NeedTLS},
		check: func(s *Statement) *Error {
			if s.No || len(s.Args) == 0 || slices.Contains(tlsOptions, s.Args[0].Text) {
				return nil
			}
			word := s.Args[0].Text
			return &Error{
				Pos: s.ArgPos(0), What: fmt.Sprintf("%q for ssl_option", word), Want: textfmt.Or(tlsOptions), Hint: nearest(word, tlsOptions),
			}
		},
		ops:    tlsOptionOps,
		reject: tlsOptionRefuse,
		noEffect: func(s *Statement) string {
			switch {
			case s.No || len(s.Args) == 0:
			case s.Args[0].Text == "cipher_server_preference":
				return "the best cipher that suits both machines is taken anyway"
			case s.Args[0].Text != "no_tlsv1.2" && s.Args[0].Text != "no_tlsv1.3":
				return "only TLS 1.2 and 1.3 are supported"
			}
			return ""
		},
	},
	inOriginal(fileKeyword(state.OptTLSOCSP, "FILE", "OCSP response (DER) to staple to the certificate")).
		with(Traits{Side: AtListener, Guards: true, Needs: []Need{NeedCertificateFile}}),
	inOriginal(fileKeyword(state.OptTLSSNIPath, "DIR", "directory of certificates by name: NAME.crt, NAME.key")).
		with(Traits{Side: AtListener, Guards: true, Needs: []Need{NeedTLS}, NeedsMachine: true}),
	alpnKeyword(),
}

func certificateKeyword() Keyword {
	k := fileKeyword(state.OptTLSCertificate, "FILE|DIR ...", "use TLS to clients, with these PEM certificates and their chains").
		with(Traits{Side: AtListener, Guards: true, NeedsMachine: true, WayToHaveBoth: "name all files in one line"})
	k.Args[0].list = true
	k.ops = func(s *Statement, _ *environment) ([]state.Op, error) {
		if s.AsksValue() {
			return nil, nil
		}
		paths := s.ArgTexts(0)
		for i := range paths {
			paths[i] = s.fileName(paths[i])
		}
		return []state.Op{set(s, state.OptTLSCertificate, state.Text(strings.Join(paths, state.PathSeparator)))}, nil
	}
	k.reply = queryReply(func(s *state.Settings) string { return s.Format(state.OptTLSCertificate) })
	return k
}

// maxProtocolName is the most that ALPN has room for.
const maxProtocolName = 255

func alpnKeyword() Keyword {
	k := textKeyword(state.OptALPN, Arg{Name: "LIST", Type: TypeText, public: true}, "protocols that TLS clients may choose, preferred first").
		with(Traits{Side: AtListener, Guards: true, Needs: []Need{NeedTLSOrHTTP}, WayToHaveBoth: "join both lists with a comma"})
	k.check = func(s *Statement) *Error {
		for _, list := range s.ArgTexts(0) {
			for name := range strings.SplitSeq(list, ",") {
				if name == "" || len(name) > maxProtocolName {
					return &Error{Pos: s.ArgPos(0), What: fmt.Sprintf("%q for ssl_alpn", list), Want: "names of protocols with commas between them"}
				}
			}
		}
		return nil
	}
	return k
}

var (
	clientCertificates = state.OptTLSClient.Words()
	tlsOptions         = []string{"no_sslv2", "no_sslv3", "no_tlsv1", "no_tlsv1.1", "no_tlsv1.2", "no_tlsv1.3", "cipher_server_preference"}
)

func tlsOptionOps(s *Statement, _ *environment) ([]state.Op, error) {
	versions := state.TLSAny
	switch {
	case s.No:
	case len(s.Args) == 0:
		return nil, nil
	case s.Args[0].Text == "no_tlsv1.2":
		versions = state.TLSNot12
	case s.Args[0].Text == "no_tlsv1.3":
		versions = state.TLSNot13
	default:
		return nil, nil
	}
	return []state.Op{set(s, state.OptTLSVersions, state.Int(int(versions)))}, nil
}

// tlsOptionRefuse rejects a missing or unknown option. Like the original, it only logs that.
func tlsOptionRefuse(s *Statement) *Reply {
	if !s.No && (len(s.Args) == 0 || !slices.Contains(tlsOptions, s.Args[0].Text)) {
		return &Reply{Log: "ssl_option: expected " + textfmt.Or(tlsOptions)}
	}
	return nil
}
