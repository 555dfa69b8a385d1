# Every linter is named; nothing runs because it is a default.
version: "2"
linters:
  default: none
  enable: [bodyclose, copyloopvar, depguard, errcheck, errorlint, govet, ineffassign, misspell, nolintlint, revive, staticcheck, unconvert, unused, usestdlibvars]
  exclusions:
    rules:
      # A test that needs the result looks at it; the rest is scenery.
      - {path: '_test\.go|^test/|^bench/', linters: [errcheck]}
  settings:
    staticcheck:
      # Naming the embedded field says which promise is meant.
      checks: [all, -QF1008]
    nolintlint:
      require-explanation: true
      require-specific: true
    errcheck:
      # Sockets that we gave up, and output that nobody can do anything about.
      exclude-functions: ["(net.Conn).Close", "(net.Listener).Close", "(*net.TCPConn).Close", "(*net.conn).Close", "(*os.File).Close", "(*os.Root).Close", "(*pen/cluster/internal/election.trackedConn).Close", "(*pen/cluster/internal/election.closeNotifyConn).Close", "fmt.Fprint", "fmt.Fprintf", "fmt.Fprintln", "(*bufio.Writer).WriteString", "(*bufio.Writer).WriteByte", "(net.Conn).SetDeadline", "(net.Conn).SetReadDeadline", "(net.Conn).SetWriteDeadline", "golang.org/x/sys/unix.Close", "syscall.Close", "(io.Closer).Close", "os.Remove", "io.WriteString", "io.CopyN"]
    revive:
      rules: [{name: exported}, {name: package-comments}, {name: var-naming}, {name: receiver-naming}, {name: error-strings}, {name: error-naming}, {name: context-as-argument}, {name: unreachable-code}]
    depguard:
      # Imports point one way (DESIGN.md, "Packages"). The rules are in the order of the layers,
      # lowest first. In a lax rule the longest match decides, so "pen" denies what is not allowed.
      rules:
        state:
          files: ["**/state/*.go", "!$test"]
          allow: [$gostd]
        base:
          files: ["**/internal/base/**", "!$test"]
          list-mode: lax
          allow: [pen/internal/base]
          deny: [{pkg: pen, desc: base knows nothing of the program}]
        host:
          files: ["**/internal/host/**", "!$test"]
          list-mode: lax
          allow: [pen/internal/base, pen/internal/host]
          deny: [{pkg: pen, desc: host knows the operating system and nothing of the program}]
        health:
          files: ["**/internal/health/**", "!$test"]
          list-mode: lax
          allow: [pen/internal/base, pen/internal/health, pen/internal/host/program]
          deny: [{pkg: pen, desc: usable without the rest of the program}]
        proxy:
          files: ["**/proxy/**", "!$test"]
          list-mode: lax
          allow: [pen/internal/base, pen/internal/health, pen/internal/host/neigh, pen/proxy, pen/state]
          deny: [{pkg: pen, desc: "the daemon connects proxy, cluster and vip"}]
        backend:
          files: ["**/proxy/internal/backend/*.go"]
          list-mode: lax
          allow: [pen/internal/base, pen/internal/health, pen/proxy/internal/acl, pen/proxy/internal/affinity, pen/proxy/internal/backend, pen/proxy/internal/balance, pen/proxy/internal/localports, pen/proxy/internal/tally, pen/state, pen/test/lib/poll, pen/test/lib/tier]
          deny:
            - {pkg: pen, desc: backend knows no engine and no protocol}
            - {pkg: net/http, desc: backend knows no protocol}
            - {pkg: crypto/tls, desc: backend knows no protocol}
            - {pkg: golang.org/x/net, desc: backend knows no protocol}
            - {pkg: golang.org/x/sys, desc: sockets belong to the engines}
        policy:
          files: ["**/proxy/internal/policy/*.go", "!$test"]
          list-mode: lax
          allow: [net/http, net/netip, pen/internal/base, pen/internal/health, pen/proxy/internal/acl, pen/proxy/internal/acme, pen/proxy/internal/backend, pen/proxy/internal/certs, pen/proxy/internal/clientlimit, pen/proxy/internal/cookie, pen/proxy/internal/divert, pen/proxy/internal/forwardauth, pen/proxy/internal/hashkey, pen/proxy/internal/htpasswd, pen/proxy/internal/http1, pen/proxy/internal/linefile, pen/proxy/internal/pathmatch, pen/proxy/internal/route, pen/proxy/internal/tally, pen/proxy/internal/textset, pen/state]
          deny:
            - {pkg: pen, desc: policy knows no event loop and no socket}
            - {pkg: net, desc: sockets belong to the event loops}
            - {pkg: os, desc: a decision runs in an event loop and must not block}
            - {pkg: syscall, desc: sockets belong to the event loops}
            - {pkg: golang.org/x/sys, desc: sockets belong to the event loops}
        cluster:
          files: ["**/cluster/*.go", "**/cluster/internal/**/*.go", "!**/test/**", "!$test"]
          list-mode: lax
          allow: [pen/cluster, pen/internal/base, pen/state]
          deny: [{pkg: pen, desc: "the daemon connects proxy, cluster and vip"}]
        succession: # pure rules: no clock, lock, I/O or raft
          files: ["**/cluster/internal/succession/*.go", "!$test"]
          allow: [cmp, errors, slices, pen/cluster/internal/election]
        vip:
          files: ["**/vip/*.go", "!$test"]
          list-mode: lax
          allow: [pen/internal/base, pen/internal/host/neigh]
          deny: [{pkg: pen, desc: "the daemon connects proxy, cluster and vip"}]
        config:
          files: ["**/internal/config/**", "**/internal/admin/control/*.go", "!$test"]
          list-mode: lax
          allow: [pen/internal/base, pen/internal/config, pen/internal/health, pen/internal/host, pen/state]
          deny: [{pkg: pen, desc: the language and the control protocol do not know what they configure}]
        parser:
          files: ["**/internal/config/*.go", "!$test"]
          deny: [{pkg: pen/internal/config/, desc: "the parser calls no check, and knows no importer"}]
        checks:
          files: ["**/internal/config/checks/*.go", "!$test"]
          list-mode: lax
          deny:
            - {pkg: pen/internal/config/, desc: the importer uses the checks}
            - {pkg: pen/internal/host, desc: what depends on the machine belongs in preflight}
            - {pkg: os, desc: what depends on the machine belongs in preflight}
        node:
          files: ["**/internal/node/**", "!$test"]
          deny: [{pkg: pen/internal/admin, desc: imports point down}, {pkg: pen/internal/daemon, desc: imports point down}]
        admin:
          files: ["**/internal/admin/**", "!$test"]
          deny: [{pkg: pen/internal/daemon, desc: imports point down}]
        product:
          files: ["!**/test/**", "!**/bench/**", "!$test"]
          deny: [{pkg: pen/test, desc: the product does not import the libraries of the tests}]
        agreement:
          files: ["!**/cluster/*.go", "!**/cluster/internal/**/*.go"]
          deny: [{pkg: github.com/hashicorp, desc: raft and gossip live in cluster only}]
        kernel:
          files: ["!**/vip/*.go"]
          deny: [{pkg: github.com/vishvananda/netlink, desc: netlink lives in vip only}, {pkg: github.com/mdlayher/packet, desc: raw sockets live in vip only}]
        ebpf:
          files: ["!**/proxy/kernelpath/*.go", "!**/vip/*_test.go"]
          deny: [{pkg: github.com/cilium/ebpf, desc: eBPF lives in proxy/kernelpath only}]
        firewall:
          files: ["!**/vip/*.go", "!**/internal/admin/doctor/firewall_*_linux.go"]
          deny: [{pkg: github.com/google/nftables, desc: vip writes rules and doctor reads them}]
formatters:
  enable: [gofumpt]
  settings:
    gofumpt: {module-path: pen}
