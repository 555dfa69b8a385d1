package certs

import (
	"cmp"
	"crypto/x509"
	"maps"
	"slices"
	"time"
)

// RevokedSerials is a revocation list in the form in which it is passed to another process.
type RevokedSerials struct {
	CA      []byte               `json:"ca"` // the CA's certificate in DER
	Serials []string             `json:"serials"`
	Times   map[string]time.Time `json:"times"` // of the revocations, by serial number; one that is missing counts as now
	All     bool                 `json:"all"`   // the CA itself is revoked
}

// ExportRevocations returns the union of the revocation lists of several services.
func ExportRevocations(services []*Revocations) (all []RevokedSerials) {
	var seen []*revokedByCA
	for _, r := range services {
		for _, l := range r.lists {
			same := func(o *revokedByCA) bool {
				return o == l || (o.series == l.series && maps.Equal(o.serials, l.serials))
			}
			if !slices.ContainsFunc(seen, same) {
				seen = append(seen, l)
				all = append(all, RevokedSerials{
					CA:      l.ca.Raw,
					Serials: slices.Collect(maps.Keys(l.serials)),
					Times:   l.serials,
				})
			}
		}
		for _, ca := range r.revokedCAs {
			all = append(all, RevokedSerials{CA: ca.Raw, All: true})
		}
	}
	return all
}

// ImportRevocations reads a result of ExportRevocations.
func ImportRevocations(all []RevokedSerials) (*Revocations, error) {
	r := &Revocations{}
	for _, one := range all {
		ca, err := x509.ParseCertificate(one.CA)
		if err != nil {
			return nil, err
		}
		list := &revokedByCA{ca: ca, serials: make(map[string]time.Time, len(one.Serials))}
		for _, serial := range one.Serials {
			list.serials[serial] = cmp.Or(one.Times[serial], time.Now())
		}
		r.lists = append(r.lists, list)
		if one.All {
			r.revokedCAs = append(r.revokedCAs, ca)
		}
	}
	return r, nil
}
