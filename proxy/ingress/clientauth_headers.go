package ingress

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// certificateHeaders begins the names of the headers that describe the client's certificate. No client can set them.
const certificateHeaders = "Ssl-Client-"

// setCertificateHeaders sets those of ingress-nginx, if the route asks for a certificate.
func (x *exchange) setCertificateHeaders(header http.Header) {
	auth := x.clientAuth()
	if auth == nil {
		return
	}
	switch err := x.verifyClient(auth); {
	case errors.Is(err, errNoCertificate):
		header.Set(certificateHeaders+"Verify", "NONE")
		return
	case err != nil:
		header.Set(certificateHeaders+"Verify", "FAILED:certificate verify failed") // the error has text of the client
	default:
		header.Set(certificateHeaders+"Verify", "SUCCESS")
	}
	leaf := x.r.TLS.PeerCertificates[0]
	header.Set(certificateHeaders+"Subject-Dn", distinguishedName(leaf.RawSubject))
	header.Set(certificateHeaders+"Issuer-Dn", distinguishedName(leaf.RawIssuer))
	if auth.PassCertificate {
		encoded := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: leaf.Raw})
		header.Set(certificateHeaders+"Cert", strings.ReplaceAll(url.QueryEscape(string(encoded)), "+", "%20"))
	}
}

// distinguishedName returns a name as OpenSSL prints it for RFC 2253: in the certificate's order from the end, and in ASCII.
func distinguishedName(raw []byte) string {
	var name pkix.RDNSequence
	_, _ = asn1.Unmarshal(raw, &name) // what it cannot parse is left out
	var text strings.Builder
	for _, n := range slices.Backward(name) {
		for j, attribute := range n {
			if j > 0 {
				text.WriteByte('+')
			} else if text.Len() > 0 {
				text.WriteByte(',')
			}
			for _, b := range []byte(formatAttribute(attribute)) {
				if b < ' ' || b > '~' {
					fmt.Fprintf(&text, `\%02X`, b)
				} else {
					text.WriteByte(b)
				}
			}
		}
	}
	return text.String()
}

// formatAttribute knows the common types that package pkix would print as numbers.
func formatAttribute(a pkix.AttributeTypeAndValue) string {
	var name string
	switch a.Type.String() {
	case "1.2.840.113549.1.9.1":
		name = "emailAddress"
	case "0.9.2342.19200300.100.1.25":
		name = "DC"
	case "0.9.2342.19200300.100.1.1":
		name = "UID"
	default:
		return pkix.RDNSequence{{a}}.String()
	}
	a.Type = asn1.ObjectIdentifier{2, 5, 4, 3}
	return name + strings.TrimPrefix(pkix.RDNSequence{{a}}.String(), "CN")
}
