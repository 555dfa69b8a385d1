package proxy

// dummyPage is the response of `dummy` to any client data, byte for byte that of the original pen.
// It needs no server. Clients denied by client_acl do not get it.
const dummyPage = "HTTP/1.1 200 OK\r\nContent-Length: 15\r\nContent-Type: text/html\r\n\r\nUlric was here."

// stateDummyPage is the connection state that the original pen reports for a dummy client that has
// not sent anything yet.
const stateDummyPage = StateConnected | StateServerClosed
