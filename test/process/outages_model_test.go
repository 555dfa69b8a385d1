//go:build linux

package process

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
)

// The sites of TestEditsOfAWorkingSite, what the manual says about their clients, and their edits.

// The ports of the servers and listeners. Each live port has a server at three addresses.
const (
	plainServerPort  = 9001
	secureServerPort = 9443
	deadServerPort   = 9002
	plainSitePort    = 8080
	secureSitePort   = 8443
)

// sitePatterns are the patterns of routes, in the order of their precedence.
var sitePatterns = []string{"www.test=/", "www.test/api", "www.test", "shop.test", "ww.test", "*.test/api", "*.test", "*"}

// siteCertificates has the names in each certificate file.
var siteCertificates = map[string][]string{
	"www.pem":  {"www.test"},
	"shop.pem": {"shop.test"},
	"both.pem": {"www.test", "shop.test"},
	"star.pem": {"*.test"},
}

const goodCheck = "http /health 200"

// A pool is the servers of a service, with the way to check and reach them.
type pool struct {
	servers      []poolServer
	speaksTLS    bool // the live servers do
	check        string
	sslServers   bool
	proxyOut     bool
	ignoresCheck bool // health_all_down serve
}

type poolServer struct {
	host                int
	dead, maint, backup bool
}

func (p pool) hasLiveServer() bool {
	return slices.ContainsFunc(p.servers, func(v poolServer) bool { return !v.dead && !v.maint })
}

func (p pool) fits() bool { return p.sslServers == p.speaksTLS && !p.proxyOut }

func (p pool) onlyConnects() bool { return p.check == "" || p.check == "tcp" || p.ignoresCheck }

func (p pool) works() bool {
	return p.hasLiveServer() && p.fits() && (p.onlyConnects() || p.check == goodCheck)
}

// hidesMisfit reports whether a connect passes, although ssl_servers or proxy_out does not fit the servers.
func (p pool) hidesMisfit() bool {
	failsHandshake := p.sslServers && (!p.speaksTLS || p.proxyOut)
	return p.hasLiveServer() && !p.fits() && p.onlyConnects() && !failsHandshake
}

type siteService struct {
	name string
	pool
	respond      int
	port         int
	certificates []string
	routes       map[string]*siteService
	redirects    bool
}

// An editedSite begins with its two listening services.
type editedSite struct {
	services []*siteService
	names    int // the number in the latest name of a service
}

func newEditedSite() *editedSite {
	web := &siteService{name: "web", pool: pool{servers: []poolServer{{host: 1}, {host: 2}}, check: goodCheck}}
	shop := &siteService{name: "shop", pool: pool{servers: []poolServer{{host: 3}}}}
	plain := &siteService{name: "plain", port: plainSitePort, pool: web.pool, routes: map[string]*siteService{}}
	secure := &siteService{
		name:         "secure",
		port:         secureSitePort,
		certificates: []string{"www.pem", "shop.pem"},
		routes:       map[string]*siteService{"www.test": web, "shop.test": shop},
	}
	return (&editedSite{services: []*siteService{plain, secure, web, shop, {name: "unknown", respond: 404}}}).clone()
}

func (s *editedSite) clone() *editedSite {
	c := &editedSite{names: s.names}
	for _, sv := range s.services {
		c.services = append(c.services, new(*sv))
	}
	for _, sv := range c.services {
		sv.servers = slices.Clone(sv.servers)
		sv.certificates = slices.Clone(sv.certificates)
		sv.routes = maps.Clone(sv.routes)
		for pattern, to := range sv.routes {
			sv.routes[pattern] = c.services[slices.Index(s.services, to)]
		}
	}
	return c
}

// text returns the site's file. prefix is that of the addresses.
func (s *editedSite) text(prefix string) string {
	var b strings.Builder
	line := func(when bool, format string, args ...any) {
		if when {
			fmt.Fprintf(&b, format+"\n", args...)
		}
	}
	for _, sv := range s.services {
		line(true, "service %s", sv.name)
		line(sv.port != 0, "listen %s1:%d\nhttp", prefix, sv.port)
		line(len(sv.certificates) > 0, "ssl_certificate %s", strings.Join(sv.certificates, " "))
		line(sv.redirects, "redirect https %d", secureSitePort)
		line(sv.respond != 0, "respond %d", sv.respond)
		for _, pattern := range slices.Sorted(maps.Keys(sv.routes)) {
			line(true, "route %s %s", pattern, sv.routes[pattern].name)
		}
		if len(sv.servers) == 0 {
			continue
		}
		line(true, "timeout 1")
		line(sv.check != "", "health %s\nhealth_interval 0.1\nhealth_timeout 5\nhealth_rise 1\nhealth_fall 1", sv.check)
		line(sv.check != "" && sv.ignoresCheck, "health_all_down serve")
		line(sv.sslServers, "ssl_servers insecure")
		line(sv.proxyOut, "proxy_out v1")
		for i, v := range sv.servers {
			port, options := plainServerPort, ""
			if sv.speaksTLS {
				port = secureServerPort
			}
			if v.dead {
				port = deadServerPort
			}
			if v.maint {
				options += " state maint"
			}
			if v.backup {
				options += " backup"
			}
			line(true, "server s%d %s%d:%d%s", i, prefix, 10+v.host, port, options)
		}
	}
	return b.String()
}

// A urlClient asks for one URL, and follows a redirect.
type urlClient struct {
	host, path string
	secure     bool // it begins with HTTPS
	trustsAny  bool // it does not verify certificates
}

func allURLClients() (all []urlClient) {
	for _, host := range []string{"www.test", "shop.test", "ww.test", "other.test", "else.example"} {
		for _, path := range []string{"/", "/api", "/x"} {
			all = append(all, urlClient{host, path, false, false}, urlClient{host, path, true, false}, urlClient{host, path, true, true})
		}
	}
	return all
}

func (c urlClient) matches(pattern string) bool {
	name, path, _ := strings.Cut(strings.Replace(pattern, "=", "", 1), "/")
	suffix, isWild := strings.CutPrefix(name, "*")
	hasName := name == c.host || (isWild && strings.HasSuffix(c.host, suffix))
	return hasName && (!strings.Contains(pattern, "/") || c.path == "/"+path)
}

// A journey is where a client ends up.
type journey struct {
	listener int          // 0 or 1
	pattern  string       // of the route that it takes; empty: none
	to       *siteService // nil: it does not get as far as a service
}

func (s *editedSite) journeyOf(c urlClient) (j journey) {
	plain := s.services[0]
	if !c.secure && (plain.port != plainSitePort || len(plain.certificates) > 0) {
		return j
	}
	if c.secure || plain.redirects {
		j.listener = 1
		secure := s.services[1]
		isCertified := slices.ContainsFunc(secure.certificates, func(file string) bool {
			return slices.ContainsFunc(siteCertificates[file], c.matches)
		})
		if secure.port != secureSitePort || len(secure.certificates) == 0 || (!isCertified && !c.trustsAny) {
			return j
		}
	}
	j.to = s.services[j.listener]
	for _, pattern := range sitePatterns {
		if to := j.to.routes[pattern]; to != nil && c.matches(pattern) {
			return journey{j.listener, pattern, to}
		}
	}
	return j
}

func (s *editedSite) serves(c urlClient) bool {
	to := s.journeyOf(c).to
	return to != nil && to.respond == 0 && to.works()
}

// limitFor returns the entry of the manual's list by which the change from s to next may stop a client, or "".
func (s *editedSite) limitFor(next *editedSite, c urlClient) string {
	was, is := s.journeyOf(c), next.journeyOf(c)
	isNew := func(pattern string) bool { return s.services[was.listener].routes[pattern] == nil }
	isNamed := strings.HasPrefix(was.pattern, c.host) ||
		(was.listener == 1 && slices.ContainsFunc(s.services[1].certificates, func(file string) bool {
			return slices.Contains(siteCertificates[file], c.host) && was.pattern == ""
		}))
	gainsRoutes := slices.ContainsFunc(slices.Collect(maps.Keys(next.services[is.listener].routes)), isNew)
	switch {
	case is.to != nil && is.to.respond == 0 && is.to.hidesMisfit():
		return "a misfit that a connect does not show"
	case is.pattern != "" && isNew(is.pattern):
		return "a new route"
	case !isNamed && was.pattern == "" && gainsRoutes:
		return "an unknown name, and the first routes"
	case !isNamed && was.listener == 0 && is.listener == 1:
		return "an unknown name, and a new redirect"
	}
	return ""
}

func pickOne[T any](r *rand.Rand, all []T) T { return all[r.IntN(len(all))] }

// edit makes one change to the site, which may be a mistake.
func (s *editedSite) edit(r *rand.Rand) {
	switch r.IntN(5) {
	case 0, 1:
		withServers := slices.DeleteFunc(slices.Clone(s.services), func(sv *siteService) bool { return len(sv.servers) == 0 })
		if len(withServers) > 0 {
			pickOne(r, withServers).pool.edit(r)
		}
	case 2, 3:
		s.editRoutes(r, s.services[r.IntN(2)])
	default:
		s.editListeners(r)
	}
}

func (p *pool) edit(r *rand.Rand) {
	i := r.IntN(len(p.servers))
	pickOne(r, []func(){
		func() { p.check = pickOne(r, []string{"", "tcp", goodCheck}) },
		func() { p.check = pickOne(r, []string{"http /helth 200", "http /health 204", "redis"}) },
		func() { p.ignoresCheck = !p.ignoresCheck },
		func() { p.sslServers = !p.sslServers },
		func() { p.proxyOut = !p.proxyOut },
		func() { p.speaksTLS = !p.speaksTLS },
		func() {
			p.speaksTLS = !p.speaksTLS
			p.sslServers = p.speaksTLS
		},
		func() { p.servers[i].host = 1 + r.IntN(3) },
		func() { p.servers[i].dead = !p.servers[i].dead },
		func() { p.servers[i].maint = !p.servers[i].maint },
		func() { p.servers[i].backup = !p.servers[i].backup },
		func() { p.servers = slices.Delete(p.servers, i, i+1) },
		func() { p.servers = append(p.servers, poolServer{host: 1 + r.IntN(3), dead: r.IntN(2) == 0}) },
	})()
}

func (s *editedSite) editRoutes(r *rand.Rand, front *siteService) {
	if front.redirects {
		return
	}
	pattern, other := pickOne(r, sitePatterns), pickOne(r, s.services[2:])
	if len(front.routes) == 0 || (len(front.servers) > 0 && r.IntN(2) == 0) { // a split
		s.names++
		front.routes[pattern] = &siteService{name: fmt.Sprint("app", s.names), pool: front.pool}
		s.services = append(s.services, front.routes[pattern])
		front.pool = pool{}
		return
	}
	old := pickOne(r, slices.Sorted(maps.Keys(front.routes)))
	to := front.routes[old]
	pickOne(r, []func(){
		func() { front.routes[pattern] = other },
		func() { front.routes[old] = other },
		func() { delete(front.routes, old) },
		func() {
			delete(front.routes, old)
			front.routes[pattern] = to
		},
		func() { // a join
			front.pool = to.pool
			front.servers = slices.Clone(to.servers)
			delete(front.routes, old)
		},
	})()
}

func (s *editedSite) editListeners(r *rand.Rand) {
	plain, secure := s.services[0], s.services[1]
	files := slices.Sorted(maps.Keys(siteCertificates))
	r.Shuffle(len(files), func(i, j int) { files[i], files[j] = files[j], files[i] })
	pickOne(r, []func(){
		func() { s.services[r.IntN(2)].port += 10 },
		func() { secure.certificates = files[:r.IntN(3)] },
		func() { secure.certificates = files[:1+r.IntN(2)] },
		func() { plain.certificates = files[:1] },
		func() {
			s.names++
			pickOne(r, s.services).name = fmt.Sprint("renamed", s.names)
		},
		func() {
			plain.redirects = !plain.redirects
			plain.pool = pool{}
			clear(plain.routes)
			if !plain.redirects {
				plain.pool = secure.pool
				plain.servers = slices.Clone(secure.servers)
				maps.Copy(plain.routes, secure.routes)
			}
		},
	})()
}
