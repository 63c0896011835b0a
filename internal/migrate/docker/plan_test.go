package docker

import (
	"strings"
	"testing"

	"skiff/internal/migrate/intake"
	"skiff/internal/protocol/compose"
)

func containerOf(service, dependsOn string) *container {
	c := &container{Name: service}
	c.Config.Labels = map[string]string{labelService: service, labelDependsOn: dependsOn}
	return c
}

func TestStartOrder(t *testing.T) {
	var got []string
	for _, c := range startOrder([]*container{
		containerOf("proxy", "web:service_started:false"), containerOf("web", "db:service_healthy:false,gone:service_started:false"), containerOf("db", ""), containerOf("loop", "loop"),
	}) {
		got = append(got, c.Name)
	}
	if strings.Join(got, " ") != "db web proxy loop" {
		t.Errorf("got %q", got)
	}
}

func TestSkiffFile(t *testing.T) {
	plain := &compose.Result{Project: "folder", Services: []compose.Service{{Name: "db"}}}
	if got := skiffFile("folder", plain, plain.Services); got != "" {
		t.Errorf("a project that lacks nothing gets %q", got)
	}
	const want = heading + "name: \"123\"\nservices:\n  web:\n    profiles: !reset []\n    build: !reset null\n    image: 123-web\n    pull_policy: never\n"
	if got := skiffFile("123", plain, append(plain.Services, compose.Service{Name: "web", Image: "123-web", Build: true})); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

// An application must not start on an empty directory because its path means something else for Skiff.
func TestBindsMustBeTheSame(t *testing.T) {
	for source, blocks := range map[string]bool{"/srv/my-notes/data": false, "/root/photos": false, "/home/ann/photos": true} {
		p := &planner{
			Plan: &Plan{result: &compose.Result{Binds: []compose.Bind{{Path: "/srv/notes/data"}, {Path: "/root/photos"}}}},
			Move: &Move{Record: &Record{Dir: "/srv/my-notes", Project: "notes"}},
		}
		if p.checkBind(containerOf("web", ""), source, "/data"); len(p.Report[intake.Blocks]) > 0 != blocks {
			t.Errorf("%s: %q", source, p.Report)
		}
	}
}
