// Package standin creates boxes on which k3s runs, or rather what k3s is made of, since k3s itself
// cannot be had from Go modules, Debian or conda-forge: upstream's API server, controller manager,
// scheduler, kubelet and kube-proxy, over kine with SQLite or over etcd, with containerd and Helm. The
// program in the directory k3s runs them as a service of systemd, with k3s's files, ports and objects.
//
//	lan := host.NewNetwork(t)
//	one := standin.New(t, standin.Config{Network: lan, Name: "one"})
//	one.InstallServer("--secrets-encryption")
//	two.JoinAgent(one)
//	one.Deploy(standin.App{Name: "shop", Port: 8001})
//	one.Sh("skiff migrate k3s --yes")
//	one.PowerCut()
//
// It differs from k3s in these ways:
//
//   - The components are child processes, which die with k3s, and their versions lack +k3s1.
//   - The pods of Traefik, CoreDNS, ServiceLB and local-path only idle. Node ports, load balancers and
//     volumes work, but Ingresses and names do not. metrics-server has no metrics.
//   - There is no tunnel to the kubelets, no network policy controller, and no snapshot of etcd.
//   - Of k3s's settings, only the common ones have an effect.
//
// Everything in this package needs root, and what `scripts/deps --tests` installs.
package standin
