//go:build linux

package cloud

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
)

const (
	awsAddress = "10.0.0.20"
	awsSecret  = "wJalr/K7MDENG+EXAMPLE"
	awsSession = "IQoJb3/+EXAMPLE=="
)

func newAWS(t *testing.T) *provider {
	return newProvider(t, "aws", "REGION=eu-central-1\nALLOCATION_ID=eipalloc-1", aws)
}

// aws mocks IMDSv2 and EC2's query API. Its one address is both a private one and an Elastic IP.
func aws(p *provider, node int) http.Handler {
	mux, mac, eni := http.NewServeMux(), fmt.Sprint("02:00:00:00:00:0", node), fmt.Sprint("eni-", node)
	mux.HandleFunc("PUT /metadata/api/token", func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-aws-ec2-metadata-token-ttl-seconds") == "" {
			w.WriteHeader(http.StatusBadRequest)
		}
		fmt.Fprint(w, "imds==")
	})
	mux.HandleFunc("GET /metadata/meta-data/{path...}", func(w http.ResponseWriter, r *http.Request) {
		addresses := awsAddress + "0" // which begins like the one that moves
		if p.owner == node {
			addresses += "\n" + awsAddress
		}
		text, ok := map[string]string{
			"mac": mac, "network/interfaces/macs/" + mac + "/interface-id": eni, "network/interfaces/macs/" + mac + "/local-ipv4s": addresses,
			"iam/security-credentials/":    "pen",
			"iam/security-credentials/pen": fmt.Sprintf(`{"Code": "Success", "AccessKeyId": "ASIAEXAMPLE", "SecretAccessKey": %q, "Token": %q}`, awsSecret, awsSession),
		}[r.PathValue("path")]
		switch {
		case r.Header.Get("X-aws-ec2-metadata-token") != "imds==":
			w.WriteHeader(http.StatusUnauthorized)
		case !ok:
			w.WriteHeader(http.StatusNotFound)
		default:
			fmt.Fprint(w, text)
		}
	})
	mux.HandleFunc("POST /api/", func(w http.ResponseWriter, r *http.Request) {
		refuse := func(status int, code string) {
			w.WriteHeader(status)
			fmt.Fprintf(w, "<?xml version=\"1.0\"?>\n<Response><Errors><Error><Code>%s</Code><Message>refused</Message></Error></Errors></Response>", code)
		}
		body, _ := io.ReadAll(r.Body)
		q, _ := url.ParseQuery(string(body))
		action := q.Get("Action")
		private := action == "AssignPrivateIpAddresses" && q.Get("PrivateIpAddress.1") == awsAddress && q.Get("AllowReassignment") == "true"
		elastic := action == "AssociateAddress" && q.Get("AllocationId") == "eipalloc-1" && q.Get("AllowReassociation") == "true"
		switch {
		case !signed(r, body):
			refuse(401, "AuthFailure")
		case p.limited():
			refuse(503, "RequestLimitExceeded")
		case action == "DescribeNetworkInterfaces" && q.Get("NetworkInterfaceId.1") == eni:
			fmt.Fprintf(w, "<item>\n<privateIpAddress>%s0</privateIpAddress>\n", awsAddress)
			if p.owner == node {
				fmt.Fprintf(w, "<privateIpAddress>%s</privateIpAddress>\n<association><allocationId>eipalloc-1</allocationId></association>\n", awsAddress)
			}
			fmt.Fprint(w, "</item>")
		case (private || elastic) && q.Get("NetworkInterfaceId") == eni:
			if p.owner != node {
				p.move(node)
			}
			fmt.Fprint(w, "<return>true</return>")
		default:
			refuse(400, "InvalidParameterValue")
		}
	})
	return mux
}

var authorization = regexp.MustCompile(`^AWS4-HMAC-SHA256 Credential=ASIAEXAMPLE/(\d{8}/eu-central-1/ec2/aws4_request), ?SignedHeaders=([^,]+), ?Signature=(\w+)$`)

// signed verifies a request's Signature Version 4.
func signed(r *http.Request, body []byte) bool {
	m := authorization.FindStringSubmatch(r.Header.Get("Authorization"))
	if m == nil || r.Header.Get("X-Amz-Security-Token") != awsSession {
		return false
	}
	scope, names, signature := m[1], m[2], m[3]
	r.Header.Set("Host", r.Host)
	headers := ""
	for name := range strings.SplitSeq(names, ";") {
		headers += name + ":" + r.Header.Get(name) + "\n"
	}
	request := fmt.Appendf(nil, "POST\n%s\n\n%s\n%s\n%x", r.URL.Path, headers, names, sha256.Sum256(body))
	toSign := fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", r.Header.Get("X-Amz-Date"), scope, sha256.Sum256(request))
	key := []byte("AWS4" + awsSecret)
	for _, part := range append(strings.Split(scope, "/"), toSign) {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(part))
		key = mac.Sum(nil)
	}
	return fmt.Sprintf("%x", key) == signature
}

func TestAWSMovesTheAddress(t *testing.T) {
	for name, address := range map[string]string{"private": awsAddress, "elastic": "-"} {
		t.Run(name, func(t *testing.T) {
			p := newAWS(t)
			p.set(func() { p.owner = 2 })
			p.expect(1, "check "+address+" 0", 1, "")
			p.expect(1, "take "+address+" 1", 0, "")
			p.has(1, 1)
			p.expect(1, "take "+address+" 1", 0, "")
			p.has(1, 1)
			p.expect(1, "check "+address+" 1", 0, "")
			p.expect(2, "check "+address+" 0", 1, "")
		})
	}
}

// No failure may look like "elsewhere".
func TestAWSErrors(t *testing.T) {
	p := newAWS(t)
	p.expect(1, "take 2001:db8::1 1", 2, "only IPv4")
	p.expect(1, "take 10.0.1.20 1", 2, "HTTP 400: InvalidParameterValue")
	p.set(func() { p.budget = 0 })
	p.expect(1, "take 10.0.0.20 1", 2, "HTTP 503: RequestLimitExceeded")
	p.expect(1, "check 10.0.0.20 1", 2, "HTTP 503: RequestLimitExceeded")
	p.configure("REGION=us-east-1")
	p.expect(1, "check 10.0.0.20 1", 2, "HTTP 401: AuthFailure")
	p.configure("API=http://127.0.0.1:1")
	p.expect(1, "check 10.0.0.20 1", 2, "curl: (7)")
	p.configure("MAC=02:00:00:00:00:99")
	p.expect(1, "check 10.0.0.20 1", 2, "404")
	p.configure("ALLOCATION_ID=")
	p.expect(1, "check - 1", 2, "is needed without vip")
	p.has(0, 0)
}
