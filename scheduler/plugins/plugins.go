// Package plugins defines the scheduler's ordered list of plugins. Each plugin has its own package
// below this one.
package plugins

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/kube/informers"
	"skiff/scheduler/framework"
	"skiff/scheduler/plugins/defaultbinder"
	"skiff/scheduler/plugins/defaultpreemption"
	"skiff/scheduler/plugins/dynamicresources"
	"skiff/scheduler/plugins/imagelocality"
	"skiff/scheduler/plugins/interpodaffinity"
	"skiff/scheduler/plugins/nodeaffinity"
	"skiff/scheduler/plugins/nodename"
	"skiff/scheduler/plugins/nodeports"
	"skiff/scheduler/plugins/noderesources"
	"skiff/scheduler/plugins/nodeunschedulable"
	"skiff/scheduler/plugins/nodevolumelimits"
	"skiff/scheduler/plugins/podtopologyspread"
	"skiff/scheduler/plugins/queuesort"
	"skiff/scheduler/plugins/schedulinggates"
	"skiff/scheduler/plugins/tainttoleration"
	"skiff/scheduler/plugins/volumebinding"
	"skiff/scheduler/plugins/volumerestrictions"
	"skiff/scheduler/plugins/volumezone"
)

// Default returns the plugins in upstream's order and with upstream's weights. Filters run in this
// order, so cheap ones that reject many nodes come first. The caller must start informers after
// this call. csi uses the same informers. reserved contains host ports that node components use.
func Default(client kubernetes.Interface, informers informers.Factory, csi *framework.CSI, recorder defaultpreemption.Recorder, reserved []corev1.ContainerPort) []framework.Weighted {
	return []framework.Weighted{
		{Plugin: schedulinggates.Plugin{}},
		{Plugin: queuesort.Plugin{}},
		{Plugin: nodeunschedulable.Plugin{}},
		{Plugin: nodename.Plugin{}},
		{Plugin: tainttoleration.Plugin{}, Weight: 3},
		{Plugin: nodeaffinity.Plugin{}, Weight: 2},
		{Plugin: nodeports.Plugin{Reserved: reserved}},
		{Plugin: noderesources.Fit{}, Weight: 1},
		{Plugin: volumerestrictions.New(informers)},
		{Plugin: nodevolumelimits.New(informers, csi)},
		{Plugin: volumebinding.New(client, informers, csi), Weight: 1},
		{Plugin: volumezone.New(informers)},
		{Plugin: podtopologyspread.New(informers), Weight: 2},
		{Plugin: interpodaffinity.New(informers), Weight: 2},
		{Plugin: dynamicresources.New(client, informers, recorder), Weight: 2},
		{Plugin: defaultpreemption.New(client, informers, recorder)},
		{Plugin: noderesources.BalancedAllocation{}, Weight: 1},
		{Plugin: imagelocality.Plugin{}, Weight: 1},
		{Plugin: defaultbinder.New(client)},
	}
}
