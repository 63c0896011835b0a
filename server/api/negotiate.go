package api

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/munnerz/goautoneg"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// media is an encoding of API objects.
type media string

const (
	mediaJSON     media = "application/json"
	mediaYAML     media = "application/yaml"
	mediaProtobuf media = "application/vnd.kubernetes.protobuf"
	mediaCBOR     media = "application/cbor"
)

var (
	servedMedia = []media{mediaJSON, mediaYAML, mediaProtobuf, mediaCBOR}
	// allMedia are those that errors list. Upstream only serves CBOR with a feature gate.
	allMedia = servedMedia[:3]
)

// shape is the form of an object that the client asks for: the whole object, only its metadata, or
// a Table.
type shape int

const (
	whole shape = iota
	partial
	partialList
	table
)

// output is the format of a response.
type output struct {
	media  media
	pretty bool
	shape  shape
	// metaVersion is the version of meta.k8s.io for shapes other than whole: v1 or v1beta1.
	metaVersion string
}

func (o output) metaGVK(kind string) schema.GroupVersionKind {
	return schema.GroupVersionKind{Group: metav1.GroupName, Version: o.metaVersion, Kind: kind}
}

// metaType is like metaGVK, but does not allocate, because lists call it for every object.
func (o output) metaType(kind string) metav1.TypeMeta {
	if o.metaVersion == "v1" {
		return metav1.TypeMeta{APIVersion: "meta.k8s.io/v1", Kind: kind}
	}
	return metav1.TypeMeta{APIVersion: "meta.k8s.io/v1beta1", Kind: kind}
}

// clause is one alternative of an Accept header.
type clause struct {
	media  media // "" for any
	as     schema.GroupVersionKind
	stream string
	pretty bool
}

// accepted caches parsed Accept headers.
var accepted struct {
	sync.RWMutex
	m map[string][]clause
}

const (
	maxAccepted = 256
	// maxAccept and maxKept are the length limits for parsing and for caching an Accept header.
	// They protect against unauthenticated clients.
	maxAccept = 4 << 10
	maxKept   = 512
)

func parseAccept(header string) []clause {
	accepted.RLock()
	clauses, ok := accepted.m[header]
	accepted.RUnlock()
	if ok {
		return clauses
	}
	clauses = []clause{}
	if len(header) > maxAccept {
		return clauses
	}
	for _, a := range goautoneg.ParseAccept(header) {
		cl := clause{as: schema.GroupVersionKind{Group: a.Params["g"], Version: a.Params["v"], Kind: a.Params["as"]}, stream: a.Params["stream"], pretty: a.Params["pretty"] == "1"}
		if v := a.Params["sv"]; v != "" && v != "v1" {
			continue
		}
		switch m := media(a.Type + "/" + a.SubType); {
		case slices.Contains(servedMedia, m):
			cl.media = m
		case a.SubType == "*" && (a.Type == "*" || a.Type == "application"):
		default:
			continue
		}
		clauses = append(clauses, cl)
	}
	if len(header) > maxKept {
		return clauses
	}
	accepted.Lock()
	defer accepted.Unlock()
	if accepted.m == nil || len(accepted.m) >= maxAccepted {
		accepted.m = map[string][]clause{}
	}
	accepted.m[header] = clauses
	return clauses
}

// negotiate selects the response format from the Accept header. serves reports whether a
// combination is supported. If serves is nil, only whole objects are supported, in all media types.
func (c *call) negotiate(serves func(media, shape) bool) (output, error) {
	header := c.r.Header.Get("Accept")
	if header == "" {
		return output{media: mediaJSON, pretty: c.isPretty()}, nil
	}
	clauses := parseAccept(header)
	if len(clauses) == 0 {
		return output{}, errNoCommonMedia()
	}
	for _, cl := range clauses {
		o := output{media: cl.media, pretty: cl.pretty || c.isPretty(), metaVersion: cl.as.Version}
		if !o.setShape(cl.as) || cl.stream != "" && cl.stream != "watch" {
			continue
		}
		for _, m := range servedMedia {
			if (cl.media == "" || cl.media == m) && (o.shape == whole && serves == nil || serves != nil && serves(m, o.shape)) {
				o.media = m
				return o, nil
			}
		}
	}
	return output{}, notAcceptable("only the following media types are accepted: " + joinMedia(allMedia))
}

func (o *output) setShape(as schema.GroupVersionKind) bool {
	if as.Empty() {
		return true
	}
	if as.Group != metav1.GroupName || as.Version != "v1" && as.Version != "v1beta1" {
		return false
	}
	switch as.Kind {
	case "Table":
		o.shape = table
	case "PartialObjectMetadata":
		o.shape = partial
	case "PartialObjectMetadataList":
		o.shape = partialList
	default:
		return false
	}
	return true
}

// serves reports whether the resource's objects are available in this media type and shape.
func (e *endpoint) serves(m media, s shape) bool {
	switch s {
	case whole:
		return m != mediaProtobuf || e.store.Protobuf()
	case table:
		return m != mediaProtobuf && e.res.Create == nil // reviews have no table
	}
	return true
}

func (c *call) isPretty() bool {
	if v := c.values.Get("pretty"); v != "" {
		pretty, _ := strconv.ParseBool(v)
		return pretty
	}
	ua := c.r.UserAgent()
	return strings.HasPrefix(ua, "curl") || strings.HasPrefix(ua, "Wget") || strings.HasPrefix(ua, "Mozilla/5.0")
}

func joinMedia(m []media) string {
	s := make([]string, len(m))
	for i := range m {
		s[i] = string(m[i])
	}
	return strings.Join(s, ", ")
}

// errNoCommonMedia returns upstream's error for an Accept header without a supported media type.
func errNoCommonMedia() error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{
		Status: metav1.StatusFailure, Code: http.StatusNotAcceptable, Reason: metav1.StatusReasonNotAcceptable,
		Message: "406: Not Acceptable\n\nAvailable representations: " + joinMedia(allMedia), Details: &metav1.StatusDetails{},
	}}
}

func notAcceptable(msg string) error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{
		Status: metav1.StatusFailure, Code: http.StatusNotAcceptable, Reason: metav1.StatusReasonNotAcceptable, Message: msg,
	}}
}

func unsupportedMedia(types string) error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{
		Status: metav1.StatusFailure, Code: http.StatusUnsupportedMediaType, Reason: metav1.StatusReasonUnsupportedMediaType,
		Message: fmt.Sprintf("the body of the request was in an unknown format - accepted media types include: %s", types),
	}}
}

// inputMedia returns the media type of the request body.
func (c *call) inputMedia() (media, error) {
	header := c.r.Header.Get("Content-Type")
	if header == "" {
		return mediaJSON, nil
	}
	typ, _, _ := strings.Cut(header, ";")
	if m := media(strings.ToLower(strings.TrimSpace(typ))); slices.Contains(servedMedia, m) {
		return m, nil
	}
	return "", unsupportedMedia(joinMedia(allMedia))
}
