package history

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"skiff/internal/protocol/health"
	"skiff/server/api/adminapi"
	"skiff/store"
)

// Path returns the entries that the user may see as a Page. Its optional parameters are since (a duration), before (a
// time in RFC 3339), namespace, object (see health.Object.Matches, or an application) and limit.
const Path = "/skiff/v1/history"

const maxPage = 500

// Page has entries, the newest first.
type Page struct {
	Entries []Entry `json:"entries"`
	// More is true if there are earlier ones.
	More bool `json:"more,omitempty"`
}

type query struct {
	since, before     time.Time
	namespace, object string
	limit             int
}

func parseQuery(values url.Values) (query, error) {
	since, badSince := time.ParseDuration(cmp.Or(values.Get("since"), "0"))
	before, badBefore := time.Parse(time.RFC3339, cmp.Or(values.Get("before"), "9999-01-01T00:00:00Z"))
	limit, badLimit := strconv.Atoi(cmp.Or(values.Get("limit"), strconv.Itoa(maxPage)))
	q := query{before: before, namespace: values.Get("namespace"), object: values.Get("object"), limit: min(max(limit, 1), maxPage)}
	if since > 0 {
		q.since = time.Now().Add(-since)
	}
	if err := cmp.Or(badSince, badBefore, badLimit); err != nil {
		return q, apierrors.NewBadRequest(err.Error())
	}
	return q, nil
}

func (q query) covers(i item) bool {
	return i.at.After(q.since) && i.at.Before(q.before) && (q.namespace == "" || i.account == q.namespace)
}

func (q query) matches(e *Entry) bool {
	return q.object == "" || e.Object.Matches(q.object) ||
		slices.ContainsFunc(e.Affects, func(id string) bool { return health.Core("Application", path.Dir(id), path.Base(id)).Matches(q.object) }) ||
		health.Core("Application", e.Object.Namespace, e.Application).Matches(q.object) || health.Core("Pod", e.Object.Namespace, e.Pod).Matches(q.object)
}

// Serve serves Path. It needs no quorum.
func (j *Journal) Serve(r *http.Request) (any, error) {
	rights, denied := adminapi.RightsOf(r, http.MethodGet, j.Authorizer)
	q, err := parseQuery(r.URL.Query())
	if err := cmp.Or(denied, err); err != nil {
		return nil, err
	}
	select {
	case j.reading <- struct{}{}:
		defer func() { <-j.reading }()
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
	pending := map[string]Entry{}
	var list []item
	for _, e := range j.unwritten() {
		if i := (item{key: keyOf(&e), account: e.account(), at: e.Time}); q.covers(i) {
			pending[i.key], list = e, append(list, i)
		}
	}
	stored, err := j.items(r.Context(), func(i item) bool { return q.covers(i) && pending[i.key].Type == "" })
	list = append(list, stored...)
	slices.SortFunc(list, func(a, b item) int { return b.at.Compare(a.at) })
	page := Page{Entries: []Entry{}}
	for _, i := range list {
		e, ok := pending[i.key]
		if !j.mayRead(rights, i) || !ok && !j.read(r.Context(), i.key, &e) || !q.matches(&e) || !rights.Sees(e.Object) {
			continue
		}
		if page.More = len(page.Entries) == q.limit; page.More {
			break
		}
		if e.Log != "" && !rights.ReadsLogs(e.Object.Namespace) {
			e.Log = ""
		}
		page.Entries = append(page.Entries, e)
	}
	return page, err
}

// mayRead decides by the account, which saves reading most entries.
func (j *Journal) mayRead(rights *adminapi.Rights, i item) bool {
	if !isNamespace(i.account) {
		return rights.SeesCluster()
	}
	return rights.Lists("", "events", i.account) && !i.at.Before(j.beginningFor(rights, i.account))
}

// beginningFor returns from when on a user may see the past of a namespace. An earlier one with its name was somebody else's.
func (c *Config) beginningFor(rights *adminapi.Rights, namespace string) time.Time {
	if namespace == "" || rights.Lists("", "events", "") {
		return time.Time{}
	}
	if n, err := c.Namespaces.Get(namespace); err == nil {
		return n.CreationTimestamp.Time
	}
	return time.Now()
}

func (j *Journal) read(ctx context.Context, key string, e *Entry) bool {
	stored, _, err := j.Store.Get(ctx, key, local)
	if err == nil {
		err = json.Unmarshal(stored.Value, e)
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, store.ErrNotFound) {
		j.noteDamage()
	}
	return err == nil
}
