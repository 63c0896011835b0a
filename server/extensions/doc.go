// Package extensions has no code. The packages below it are the two ways to extend the API: CustomResourceDefinitions (crd) and
// APIServices (aggregator).
package extensions
