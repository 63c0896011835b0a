package quantity

import (
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// CheckBandwidth checks the annotations that limit a pod's traffic. The API accepts any text in them, and container runtimes
// parse it without a limit, again at each attempt to remove the sandbox. fld is the path of the annotations.
func CheckBandwidth(annotations map[string]string, fld *field.Path) *field.Error {
	for _, key := range []string{"kubernetes.io/ingress-bandwidth", "kubernetes.io/egress-bandwidth"} {
		text, ok := annotations[key]
		if !ok {
			continue
		}
		q, err := Parse(text)
		if err != nil || q.Cmp(*resource.NewScaledQuantity(1, resource.Kilo)) < 0 || q.Cmp(*resource.NewScaledQuantity(1, resource.Peta)) > 0 {
			return field.Invalid(fld.Key(key), field.OmitValueType{}, "must be a number of bits per second from 1k to 1P, such as 10M")
		}
	}
	return nil
}
