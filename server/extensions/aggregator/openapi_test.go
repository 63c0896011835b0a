package aggregator_test

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"
)

// TestOpenAPI follows the documents of a server from its installation to its removal.
func TestOpenAPI(t *testing.T) {
	run(t, func(c *cluster) {
		const v3 = "/openapi/v3/apis/example.com/v1"
		var edition, downloads atomic.Int32
		mux := http.NewServeMux()
		mux.Handle("/openapi/v2", answer(`{"paths":{"/apis/example.com/v1/toys":{}}}`))
		mux.HandleFunc(v3, func(w http.ResponseWriter, r *http.Request) {
			etag := fmt.Sprintf(`"%d"`, edition.Load())
			if w.Header().Set("Etag", etag); r.Header.Get("If-None-Match") == etag {
				w.WriteHeader(http.StatusNotModified)
				return
			}
			downloads.Add(1)
			fmt.Fprintf(w, `{"edition":%s}`, etag)
		})
		stop := c.install(toysGroup, "toys", toys, mux)
		c.pass(5 * time.Minute)
		c.expect(c.do("GET", "/openapi/v3", ""), v3+"?hash=", "/openapi/v3/apis/apps/v1?hash=")
		c.expect(c.do("GET", "/openapi/v2", ""), `"/apis/example.com/v1/toys"`, `"/api/v1/pods"`)
		c.expect(fmt.Sprint(c.do("GET", v3, ""), downloads.Load()), `200 {"edition":"0"}1`)

		edition.Add(1)
		c.pass(61 * time.Second)
		stop()
		c.pass(5 * time.Minute)
		c.expect(c.do("GET", v3, ""), `200 {"edition":"1"}`)

		c.delete(toysAPI)
		c.expect(c.do("GET", v3, ""), "404 ")
	})
}
