package join

import "net/http"

// AuthoritiesPath is the path of the server CA's certificates. It needs no authentication.
const AuthoritiesPath = "/cacerts"

// Authorities serves the CA certificates (PEM) that bundle returns. Clients verify them with the
// hash in their token, so they need not trust the connection.
func Authorities(bundle func() []byte) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/x-pem-file")
		_, _ = w.Write(bundle()) // the client may have disconnected
	})
}
