package notify

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/endpoints/request"

	"skiff/internal/protocol/health"
	"skiff/server/api/adminapi"
	"skiff/store"
	"skiff/store/records"
)

// All is the Match of a silence for all problems.
const All = "all"

// Silence keeps problems out of messages. They still show everywhere else.
type Silence struct {
	// Match has words, each of which is All, the name of the problem, its subject, or the only application that it affects.
	Match string `json:"match"`
	// For is its length in a request, and 0 ends it. The server sets the rest.
	For   time.Duration `json:"for"`
	Until time.Time     `json:"until,omitzero"`
	User  string        `json:"user,omitempty"`
}

// isActive is false after the clock has jumped back, which would otherwise prolong the silence.
func (s Silence) isActive() bool {
	return time.Now().Before(s.Until) && time.Until(s.Until) < s.For+time.Hour
}

// Covers reports whether the silence is for a problem.
func (s Silence) Covers(p *health.Problem) bool {
	var application health.Object
	if len(p.Applications) == 1 && p.Subject.Namespace != "" {
		application = health.Core("Application", path.Dir(p.Applications[0]), path.Base(p.Applications[0]))
	}
	return !slices.ContainsFunc(strings.Fields(s.Match), func(word string) bool {
		return word != All && !strings.EqualFold(word, p.Name) && !p.Subject.Matches(word) && !application.Matches(word)
	})
}

func (s *Service) silences() records.Table[Silence] {
	return records.Table[Silence]{Store: s.Store, Prefix: prefix + "silences/"}
}

func (s *Service) silenced(ctx context.Context) func(*health.Problem) bool {
	all, _ := s.silences().Load(ctx) // in doubt, people are told
	return func(p *health.Problem) bool {
		for _, silence := range all {
			if silence.isActive() && silence.Covers(p) {
				return true
			}
		}
		return false
	}
}

// ServeSilences serves SilencesPath.
func (s *Service) ServeSilences(r *http.Request) (any, error) {
	all, err := s.silences().Load(r.Context())
	maps.DeleteFunc(all, func(_ string, s Silence) bool { return !s.isActive() })
	switch {
	case err != nil, r.Method == http.MethodGet:
	case r.Method != http.MethodPost:
		err = adminapi.ErrMethod(r)
	default:
		if err = changeSilences(r, all); err == nil {
			err = s.silences().Replace(store.WithReserve(r.Context()), all)
		}
	}
	return slices.SortedFunc(maps.Values(all), func(a, b Silence) int { return a.Until.Compare(b.Until) }), err
}

func changeSilences(r *http.Request, all map[string]Silence) error {
	var s Silence
	if err := adminapi.Decode(r, &s); err != nil {
		return err
	}
	if u, ok := request.UserFrom(r.Context()); ok {
		s.User = u.GetName()
	}
	s.Match, s.Until = strings.ToLower(health.Line(s.Match)), time.Now().Add(s.For).UTC()
	switch _, exists := all[s.Match]; {
	case s.Match == "" || s.For <= 0 && !exists:
		return apierrors.NewBadRequest(fmt.Sprintf("there is no silence for %q; `skiff notify silence` lists them", s.Match))
	case s.For <= 0:
		delete(all, s.Match)
	default:
		all[s.Match] = s
	}
	return nil
}
