// Package openapi provides the OpenAPI documents: a v2 document for the whole API, and a v3 document
// for each group version.
//
//	docs, err := openapi.New()
//	server, err := api.New(api.Config{OpenAPI: openapi.NewPublisher(openapi.Config{Builtin: docs, ...}), ...})
//
// generate.sh generates the documents of the built-in resources from the Go types and the resources in
// package builtin. They are embedded in compressed form. Each response decompresses them again,
// because requests are rare: clients cache the documents by hash.
//
// A Publisher adds custom resources and aggregated API servers. It builds a document when a client
// asks for it, and drops it when nobody has for two minutes
// (docs/internals/adr/0031-aggregation-and-openapi.md).
//
// Regenerate the documents after changes to the k8s.io versions in go.mod or to the built-in
// resources. This downloads two modules that nothing else needs:
//
//	go generate ./server/api/openapi
package openapi

//go:generate sh generate/generate.sh
