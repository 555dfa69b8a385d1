package proxy

import "golang.org/x/sys/unix"

// flowKey is what makes a flow: who sends, and to where. A loop receives all
// datagrams of a flow, so that its table needs no lock.
type flowKey struct {
	client   [16]byte // in the form of IPv6
	local    [16]byte // zero where the listener has one address
	scope    uint32   // of a link-local client
	listener int32
	port     uint32
}

// flow is what a connection has in addition if it carries datagrams.
type flow struct {
	key         flowKey
	name        unix.RawSockaddrInet6 // of the client, as the kernel has it
	size        uint32                // of that
	listener    *listener
	header      []byte // each datagram to the server begins with it; nil: with nothing
	service     *serviceFlows
	client      *clientFlows
	links       [2]flowLinks
	singleReads uint8  // datagrams taken one by one, see receive
	answered    bool   // the server has sent something
	twoWay      bool   // and the client has sent something after that
	replied     bool   // the server has sent something after the client's last datagram
	enlarged    bool   // it has a larger buffer
	overruns    uint32 // datagrams dropped by the kernel that are counted
}

// The lists that a flow is in, from the one that was used longest ago.
const (
	byUse    = iota // of its service
	byClient        // of its client
)

type flowLinks struct{ older, newer int32 }

// flowList is a list of flows by their places.
type flowList struct{ oldest, newest int32 }

// serviceFlows are the flows of a service in a loop. Those that prove to be a
// conversation leave later than those that may be one stray datagram with a
// forged sender.
type serviceFlows struct {
	frontend *frontend
	count    int
	lists    [2]flowList // those to leave first, and the proven ones
	clients  map[[16]byte]*clientFlows
}

// clientFlows is a client's address with the flows that it has.
type clientFlows struct {
	count int
	flows flowList
}

// flows are the flows of a loop. The additional parts lie beside the slab of
// connections, by the same places.
type flows struct {
	table    map[flowKey]int32
	parts    []*[chunkSize]flow
	services map[*frontend]*serviceFlows
}

// at returns the part of the flow at a place that is in use.
func (fs *flows) at(index int32) *flow { return &fs.parts[index/chunkSize][index%chunkSize] }

// find returns the place of the flow with that key.
func (fs *flows) find(key *flowKey) (int32, bool) {
	index, ok := fs.table[*key]
	return index, ok
}

// ofService returns the flows of f, or nil.
func (fs *flows) ofService(f *frontend) *serviceFlows { return fs.services[f] }

// add makes the connection at a place a flow of f.
func (fs *flows) add(index int32, f *frontend, key flowKey) *flow {
	if fs.table == nil {
		fs.table, fs.services = map[flowKey]int32{}, map[*frontend]*serviceFlows{}
	}
	for int(index/chunkSize) >= len(fs.parts) {
		fs.parts = append(fs.parts, nil)
	}
	if fs.parts[index/chunkSize] == nil {
		fs.parts[index/chunkSize] = new([chunkSize]flow)
	}
	sf := fs.services[f]
	if sf == nil {
		none := flowList{noConn, noConn}
		sf = &serviceFlows{frontend: f, lists: [2]flowList{none, none}, clients: map[[16]byte]*clientFlows{}}
		fs.services[f] = sf
	}
	cf := sf.clients[key.client]
	if cf == nil {
		cf = &clientFlows{flows: flowList{noConn, noConn}}
		sf.clients[key.client] = cf
	}
	fl := fs.at(index)
	*fl = flow{key: key, service: sf, client: cf}
	sf.count++
	cf.count++
	fs.table[key] = index
	fs.append(&sf.lists[0], byUse, index)
	fs.append(&cf.flows, byClient, index)
	return fl
}

// remove forgets the flow at a place.
func (fs *flows) remove(index int32) {
	fl := fs.at(index)
	sf, cf := fl.service, fl.client
	fs.unlink(fl.list(), byUse, index)
	fs.unlink(&cf.flows, byClient, index)
	if cf.count--; cf.count == 0 {
		delete(sf.clients, fl.key.client)
	}
	if sf.count--; sf.count == 0 {
		delete(fs.services, sf.frontend)
	}
	delete(fs.table, fl.key)
	*fl = flow{}
}

// touch notes that the client of a flow has sent something.
func (fs *flows) touch(index int32) {
	fl := fs.at(index)
	cf := fl.client
	fl.replied = false
	if prove := fl.answered && !fl.twoWay; prove || fl.list().newest != index {
		fs.unlink(fl.list(), byUse, index)
		fl.twoWay = fl.twoWay || prove
		fs.append(fl.list(), byUse, index)
	}
	if cf.flows.newest != index {
		fs.unlink(&cf.flows, byClient, index)
		fs.append(&cf.flows, byClient, index)
	}
}

// list returns the list of the service that the flow is in.
func (fl *flow) list() *flowList {
	if fl.twoWay {
		return &fl.service.lists[1]
	}
	return &fl.service.lists[0]
}

func (fs *flows) append(list *flowList, which int, index int32) {
	links := &fs.at(index).links[which]
	links.older, links.newer = list.newest, noConn
	if list.newest != noConn {
		fs.at(list.newest).links[which].newer = index
	} else {
		list.oldest = index
	}
	list.newest = index
}

func (fs *flows) unlink(list *flowList, which int, index int32) {
	links := fs.at(index).links[which]
	if links.older != noConn {
		fs.at(links.older).links[which].newer = links.newer
	} else {
		list.oldest = links.newer
	}
	if links.newer != noConn {
		fs.at(links.newer).links[which].older = links.older
	} else {
		list.newest = links.older
	}
}
