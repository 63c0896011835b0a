package bench

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"skiff/test/e2e/host"
)

// ingressHosts is the number of hosts that each proxy is configured with.
const ingressHosts = 100

// webProxy is a reverse proxy on the first core. The backend and the client share the second one.
type webProxy struct {
	name      string
	pid, port int
	// idle is its anonymous memory before the first request, in MiB.
	idle float64

	rates, processor, p50, p99 []float64
}

// proxyBench is a host with a backend and all proxies.
type proxyBench struct {
	*testing.B
	*host.Host
	backend string
}

// BenchmarkIngress compares proxies for small responses over HTTP/1.1 with 32 connections, in alternating rounds.
func BenchmarkIngress(b *testing.B) {
	p := proxyBench{B: b, Host: newHost(b)}
	p.backend = p.Addr.String() + ":8000"
	p.launch("1", "nginx", "-e", "stderr", "-c", p.write("backend.conf", nginxConfig(p.Dir, "backend", `server { listen 8000; return 200 "hello\n"; }`)))
	proxies := []*webProxy{p.skiff(), p.nginx(), p.caddy()}
	if _, err := exec.LookPath("traefik"); err == nil {
		proxies = append(proxies, p.traefik())
	}
	for _, proxy := range proxies {
		p.await(proxy)
		_, proxy.idle = memory(b, proxy.pid)
	}
	for range 5 {
		for _, proxy := range proxies {
			p.load(proxy)
		}
	}
	fmt.Println("| | requests/s | CPU per request | p50 | p99 | anonymous memory: configured, after the load |\n|---|---:|---:|---:|---:|---:|")
	for _, proxy := range proxies {
		_, loaded := memory(b, proxy.pid)
		fmt.Printf("| %s | %.0f | %.1f µs | %.2f ms | %.2f ms | %.1f, %.1f MiB |\n",
			proxy.name, median(proxy.rates), median(proxy.processor), median(proxy.p50), median(proxy.p99), proxy.idle, loaded)
	}
}

func (p proxyBench) write(name, content string) string {
	path := filepath.Join(p.Dir, name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		p.Fatal(err)
	}
	return path
}

// launch runs a program on one core until the benchmark ends, and returns its process ID.
func (p proxyBench) launch(core string, command ...string) int {
	cmd := p.Command(p.Context(), "taskset", append([]string{"-c", core}, command...)...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	if err := cmd.Start(); err != nil {
		p.Fatal(err)
	}
	p.Cleanup(func() { _ = cmd.Wait() })
	return cmd.Process.Pid
}

// forHosts repeats a text for each host, whose number replaces NN.
func forHosts(text string) (all string) {
	for n := range ingressHosts {
		all += strings.ReplaceAll(text, "NN", strconv.Itoa(n))
	}
	return all
}

// skiff starts a server, and prints how much more memory it needs with Ingresses that have TLS.
func (p proxyBench) skiff() *webProxy {
	p.Start()
	settled := func() float64 {
		time.Sleep(25 * time.Second)
		_, anonymous := memory(p.B, p.PID())
		return anonymous
	}
	before := settled()
	p.Kubectl("create", "-f", p.write("ingresses.yaml", fmt.Sprintf(`{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {ports: [{port: 80}]}}
---
{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: web, labels: {kubernetes.io/service-name: web}}, addressType: IPv4, ports: [{port: 8000}], endpoints: [{addresses: [%s]}]}`, p.Addr)+forHosts(`
---
{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: hNN, annotations: {nginx.ingress.kubernetes.io/ssl-redirect: "false"}},
 spec: {tls: [{hosts: [hNN.test]}], rules: [{host: hNN.test}], defaultBackend: {service: {name: web, port: {number: 80}}}}}`)))
	fmt.Printf("anonymous memory of the server: %.1f MiB without Ingresses, %.1f MiB with %d\n", before, settled(), ingressHosts)
	pid := p.PID() // versions without a process for the proxy can be compared
	for _, process := range p.Processes() {
		if process.Name == "skiff-ingress" {
			pid = process.PID
		}
	}
	resident, anonymous := memory(p.B, pid)
	fmt.Printf("the proxy's process: %.1f MiB resident, %.1f MiB anonymous\n", resident, anonymous)
	if out, err := exec.Command("taskset", "-apc", "0", strconv.Itoa(pid)).CombinedOutput(); err != nil {
		p.Fatalf("taskset: %v: %s", err, out)
	}
	return &webProxy{name: "Skiff", pid: pid, port: 80}
}

func nginxConfig(dir, name, servers string) string {
	var paths string
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		paths += fmt.Sprintf("%s_temp_path %s/%s;", kind, dir, name)
	}
	return fmt.Sprintf("daemon off; master_process off; pid %s/%s.pid; events {} http { access_log off; keepalive_requests 1000000; %s %s }", dir, name, paths, servers)
}

func (p proxyBench) nginx() *webProxy {
	config := nginxConfig(p.Dir, "proxy", "upstream web { server "+p.backend+"; keepalive 64; keepalive_requests 1000000; }"+forHosts(`
server { listen 8001; server_name hNN.test; location / { proxy_pass http://web; proxy_http_version 1.1; proxy_set_header Connection ""; proxy_set_header Host $host;
  proxy_set_header X-Forwarded-For $remote_addr; proxy_set_header X-Real-IP $remote_addr; proxy_set_header X-Forwarded-Host $host;
  proxy_set_header X-Forwarded-Proto $scheme; proxy_set_header X-Forwarded-Port $server_port; } }`))
	return &webProxy{name: "nginx", port: 8001, pid: p.launch("0", "nginx", "-e", "stderr", "-c", p.write("nginx.conf", config))}
}

func (p proxyBench) caddy() *webProxy {
	config := "{\nadmin off\n}\n" + forHosts("http://hNN.test:8002 {\nreverse_proxy "+p.backend+"\n}\n")
	return &webProxy{name: "Caddy", port: 8002, pid: p.launch("0", "caddy", "run", "--adapter", "caddyfile", "--config", p.write("Caddyfile", config))}
}

func (p proxyBench) traefik() *webProxy {
	config := "http:\n  services: {web: {loadBalancer: {servers: [{url: 'http://" + p.backend + "'}]}}}\n  routers:\n" + forHosts("    hNN: {rule: 'Host(`hNN.test`)', service: web}\n")
	return &webProxy{name: "Traefik", port: 8003, pid: p.launch("0", "traefik", "--global.checknewversion=false", "--entrypoints.web.address=:8003", "--providers.file.filename", p.write("traefik.yaml", config))}
}

func (p proxyBench) url(proxy *webProxy) string {
	return fmt.Sprintf("http://%s:%d/", p.Addr, proxy.port)
}

func (p proxyBench) await(proxy *webProxy) {
	if r := p.Host.Run("curl", "-fsS", "--retry", "30", "--retry-all-errors", "--retry-delay", "1", "-H", "Host: h50.test", p.url(proxy)); r.Stdout != "hello\n" {
		p.Fatalf("%s: %+v", proxy.name, r)
	}
}

var wrkResult = regexp.MustCompile(`(?s)\s50%\s+(\S+).*\s99%\s+(\S+)\s+(\d+) requests in.*Requests/sec:\s+(\S+)`)

func (p proxyBench) load(proxy *webProxy) {
	before := processorTime(p.B, proxy.pid)
	r := p.Host.Run("taskset", "-c", "1", "wrk", "-t1", "-c32", "-d3s", "--latency", "-H", "Host: h50.test", p.url(proxy))
	used, found := processorTime(p.B, proxy.pid)-before, wrkResult.FindStringSubmatch(r.Stdout)
	if found == nil || strings.Contains(r.Stdout, "Non-2xx") || strings.Contains(r.Stdout, "Socket errors") {
		p.Fatalf("%s: %+v", proxy.name, r)
	}
	p50, err50 := time.ParseDuration(found[1])
	p99, err99 := time.ParseDuration(found[2])
	requests, errRequests := strconv.ParseFloat(found[3], 64)
	rate, errRate := strconv.ParseFloat(found[4], 64)
	if err := cmp.Or(err50, err99, errRequests, errRate); err != nil {
		p.Fatal(err)
	}
	proxy.rates, proxy.processor = append(proxy.rates, rate), append(proxy.processor, float64(used.Microseconds())/requests)
	proxy.p50, proxy.p99 = append(proxy.p50, milliseconds(p50)), append(proxy.p99, milliseconds(p99))
}
