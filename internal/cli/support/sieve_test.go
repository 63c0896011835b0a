package support

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log/slog"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
)

func TestSieve(t *testing.T) {
	s := newSieve([]byte(` time level msg err pod error warn cannot start failed to pull image the password is admin not found in get dial tcp connection refused ` +
		`exec invalid value https var lib log secret my verb of nodes are available CrashLoopBackOffFailedMount server/run.go `))
	s.allow("web", "default", "registry.example/web:1.2")
	placeholder := regexp.MustCompile(`~[0-9a-f]{6}`)
	for text, want := range map[string]string{
		`Failed to pull image "registry.example/web:1.2": not found`:       "",
		`dial tcp 10.0.0.1:6443: connection refused (CrashLoopBackOff)`:    "",
		`0/3 nodes are available, 1.5GiB of 12% in 1m30s: server/run.go:7`: "",
		`the password is hunter2.`:                                         "the password is ~.",
		`the password is 12345678`:                                         "the password is ~",
		`the password is my-secret-password`:                               "the password is ~",
		`the password is admin:secret`:                                     "the password is ~",
		`the password is ?!;;..:`:                                          "the password is ~",
		`the password is fe80::1%hunter2`:                                  "the password is ~",
		`invalid value: "admin"`:                                           `invalid value: "~"`,
		`invalid value: "1234"`:                                            `invalid value: "~"`,
		`invalid value: 'my secret' in "web"`:                              `invalid value: '~' in "web"`,
		`invalid value: "my \" secret`:                                     `invalid value: "~"`,
		`exec [log my secret] failed`:                                      `exec [~] failed`,
		`password=admin pod=web`:                                           `password=~ pod=web`,
		`Get "https://admin:secret@10.0.0.1/secret?password=admin"`:        `Get "https://10.0.0.1/~"`,
		`/var/lib/hunter2/log not found`:                                   `/var/lib/~/log not found`,
		`skiff[12]: time=2026-01-02T03:04:05Z level=WARN msg="cannot start" pod=gone/db-0 err="exec: \"admin\": hunter2"`: `~[12]: time=2026-01-02T03:04:05Z level=WARN msg="cannot start" pod=gone/db-0 err="exec: \"~\": ~"`,
		`{"time":"2026-01-02T03:04:05Z","msg":"cannot start","err":"exec \"admin\"","hunter2":1}`:                         `{"err":"exec \"~\"","msg":"cannot start","time":"2026-01-02T03:04:05Z","~":1}`,
	} {
		if want == "" {
			want = text
		}
		if got := placeholder.ReplaceAllString(s.line(text), "~"); got != want {
			t.Errorf("%s\n got %s\nwant %s", text, got, want)
		}
	}
	if a, b := s.text(`"hunter2"`), s.text("hunter2"); a != `"`+b+`"` || b == newSieve(nil).text("hunter2") {
		t.Errorf("placeholders must be the same in one archive, and only there: %s, %s", a, b)
	}
	if !s.program.hasReason("PullFailed") || s.program.hasReason("PullHunter") {
		t.Error("a reason must consist of the program's words")
	}
	if got := placeholder.ReplaceAllString(s.metric(`requests{verb="GET",le="1e+06",name="hunter2"} 1.5e+09`), "~"); got != `requests{verb="GET",le="1e+06",name="~"} 1.5e+09` {
		t.Errorf("a metric: %s", got)
	}
}

// ownSieve returns a sieve with the words of the test's executable.
func ownSieve(t *testing.T) *sieve {
	executable, unmap, err := mapExecutable()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(unmap)
	return newSieve(executable)
}

// TestCanariesInMessages cites secrets in the ways in which errors do.
func TestCanariesInMessages(t *testing.T) {
	s := ownSieve(t)
	canary := strings.ToLower(rand.Text()[:10])
	for _, secret := range []string{canary, "my " + canary + " is\nlong", `a"` + canary, "a]" + canary, "x/" + canary + "==", "--pass=" + canary, "/bin/" + canary,
		"db://u:" + canary + "@h/d", "https://h/?k=" + canary, "https://u:" + canary + "/x", "system:" + canary, canary + ":80", "level=a msg=b k=" + canary, `{"time":"` + canary + `"}`} {
		for _, format := range []string{"%s", "failed: %q.", "exec '%s' failed", "args [a %s]", "env{KEY=%s}", "value:%s", "%#v", "(`%s`)"} {
			message := fmt.Sprintf(format, secret)
			var log strings.Builder
			slog.New(slog.NewTextHandler(&log, nil)).Warn(message, "err", message, secret, 1)
			slog.New(slog.NewJSONHandler(&log, nil)).Warn(message, "err", message, secret, 1)
			document, _ := json.Marshal(map[string]string{"error": message})
			s.program.searches = maxSearches
			if got := s.filter(Text, message+"\n"+log.String()) + s.filter(jsonText, string(document)) + s.filter(jsonText, message); strings.Contains(got, canary) {
				t.Errorf("%q: %s", message, got)
			}
		}
	}
}

// TestCanariesInObjects puts a canary into every string of the collected kinds, and into the keys of maps. Only names
// may come out, and only if they have the shape of one.
func TestCanariesInObjects(t *testing.T) {
	kinds := map[string]any{
		"nodes": corev1.Node{}, "namespaces": corev1.Namespace{}, "pods": corev1.Pod{}, "events": corev1.Event{}, "services": corev1.Service{},
		"persistentvolumeclaims": corev1.PersistentVolumeClaim{}, "persistentvolumes": corev1.PersistentVolume{},
		"deployments": appsv1.Deployment{}, "statefulsets": appsv1.StatefulSet{}, "daemonsets": appsv1.DaemonSet{}, "jobs": batchv1.Job{},
		"endpointslices": discoveryv1.EndpointSlice{}, "ingresses": networkingv1.Ingress{}, "networkpolicies": networkingv1.NetworkPolicy{},
		"mutatingwebhookconfigurations":   admissionregistrationv1.MutatingWebhookConfiguration{},
		"validatingwebhookconfigurations": admissionregistrationv1.ValidatingWebhookConfiguration{},
	}
	s := ownSieve(t)
	for _, r := range collected {
		kind, ok := kinds[r.path[strings.LastIndex(r.path, "/")+1:]]
		if !ok {
			kind = corev1.Pod{} // the filter is the same for kinds without a type here
		}
		for _, prefix := range []string{"", "Not a name: "} {
			canary := strings.ToLower(rand.Text()[:10])
			var fields []string
			o := planted(reflect.TypeOf(kind), "", func(field string) string {
				fields = append(fields, field)
				return fmt.Sprintf("%s%s-%d-x", prefix, canary, len(fields)-1)
			})
			var out strings.Builder
			s.program.searches = maxSearches
			if err := writeObject(&out, s, o.(map[string]any), commonFields+" "+r.fields); err != nil || !strings.Contains(out.String(), `"metadata":{`) {
				t.Fatalf("%s: %v, %s", r.path, err, out.String())
			}
			for i, field := range fields {
				isName := prefix == "" && slices.Contains(append(nameFields, "image", "imageID", "names"), field[strings.LastIndex(field, ".")+1:])
				fromKubelet := strings.HasPrefix(field, ".status.nodeInfo.")
				if strings.Contains(out.String(), fmt.Sprintf("%s-%d-x", canary, i)) && !isName && !fromKubelet {
					t.Errorf("%s: the archive has %s", r.path, field)
				}
			}
		}
	}
}

// planted returns the JSON form of a type, with the results of canary as all strings.
func planted(t reflect.Type, path string, canary func(field string) string) any {
	if reflect.PointerTo(t).Implements(reflect.TypeFor[json.Marshaler]()) { // times, quantities, and ports that may be names
		return canary(path)
	}
	switch t.Kind() {
	case reflect.String:
		return canary(path)
	case reflect.Pointer:
		return planted(t.Elem(), path, canary)
	case reflect.Slice:
		return []any{planted(t.Elem(), path, canary)}
	case reflect.Map:
		entries := map[string]any{canary(path + "{key}"): planted(t.Elem(), path+"{}", canary)}
		if t.Elem() == reflect.TypeFor[string]() {
			entries["name"] = canary(path + "{name}")
		}
		return entries
	case reflect.Struct:
		fields := map[string]any{}
		for _, f := range reflect.VisibleFields(t) {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			if name != "" && (len(f.Index) == 1 || strings.HasPrefix(t.Field(f.Index[0]).Tag.Get("json")+",", ",")) {
				fields[name] = planted(f.Type, path+"."+name, canary)
			}
		}
		return fields
	}
	return 1
}
