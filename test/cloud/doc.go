// Package cloud tests `announce exec` and the example programs of deploy/cloud. The providers are
// mocks of their documented behaviour, and the programs run only in the namespaces of a lab, which
// have no route to anything else.
package cloud
