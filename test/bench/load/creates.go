package load

import (
	"context"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
)

// creates measures increasing numbers of clients that create config maps of half a KiB, over
// separate connections.
func (c *Client) creates(ctx context.Context) error {
	const namespace = "creates"
	if err := c.newNamespace(ctx, namespace); err != nil {
		return err
	}
	var clients []kubernetes.Interface
	data := map[string]string{"value": strings.Repeat("x", 512)}
	for _, n := range Clients {
		for len(clients) < n {
			client, err := c.connect()
			if err == nil {
				_, err = client.CoreV1().Namespaces().Get(ctx, namespace, metav1.GetOptions{})
			}
			if err != nil {
				return err
			}
			clients = append(clients, client)
		}
		err := Throughput{Rival: c.Rival, Group: "Creating objects", Into: c.Into}.Measure(ctx, n, func(ctx context.Context, client, turn int) error {
			name := fmt.Sprintf("of-%d-%d-%d", n, client, turn)
			_, err := clients[client].CoreV1().ConfigMaps(namespace).Create(ctx, &corev1.ConfigMap{Name: name, Data: data}, metav1.CreateOptions{})
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
