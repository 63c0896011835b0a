#!/bin/sh
# Writes server/api/openapi/docs. Run by "go generate ./server/api/openapi".
#
# openapi-gen generates definitions from the Go source of the API types. The program
# in this directory combines them with the built-in resources. Both need modules that
# Skiff itself does not need, so they use a temporary copy of go.mod.
set -eu
cd "$(dirname "$0")/../../../.."
tmp=$(mktemp -d)
trap 'rm -rf "$tmp" server/api/openapi/generate/definitions' EXIT
cp go.mod go.sum "$tmp/"
: >"$tmp/header"
mkdir -p server/api/openapi/docs
[ -e server/api/openapi/docs/index.json ] || echo '{}' >server/api/openapi/docs/index.json

packages="k8s.io/api/autoscaling/v2 k8s.io/api/scheduling/v1alpha3 k8s.io/metrics/pkg/apis/metrics/v1beta1
	k8s.io/apimachinery/pkg/apis/meta/v1 k8s.io/apimachinery/pkg/runtime k8s.io/apimachinery/pkg/api/resource
	k8s.io/apimachinery/pkg/util/intstr k8s.io/apimachinery/pkg/version
	k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1 k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"
for group in core apps batch autoscaling networking policy rbac storage scheduling coordination discovery events \
	certificates admissionregistration authentication authorization flowcontrol node resource storagemigration; do
	packages="$packages k8s.io/api/$group/v1"
done
for version in admissionregistration/v1beta1 certificates/v1beta1 coordination/v1beta1 resource/v1beta1 resource/v1beta2 storagemigration/v1beta1; do
	packages="$packages k8s.io/api/$version"
done

# shellcheck disable=SC2086
go run -modfile="$tmp/go.mod" -mod=mod k8s.io/kube-openapi/cmd/openapi-gen \
	--go-header-file "$tmp/header" --output-file zz_generated.openapi.go --report-filename /dev/null \
	--output-dir server/api/openapi/generate/definitions --output-pkg skiff/server/api/openapi/generate/definitions \
	$packages
go run -modfile="$tmp/go.mod" -mod=mod -tags openapigen ./server/api/openapi/generate \
	-dir server/api/openapi/docs -gomod go.mod
