package registry

import (
	"context"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"skiff/store"
)

// Import stores an object of another cluster as it is, with its UID, times, generation and status. It gets the
// defaults, and is validated like an update that changes nothing: what only an earlier version could create must
// still be able to move. admit sees it before that, and may change it. Import modifies obj.
func (s *Store) Import(ctx context.Context, obj Object, admit func(Object)) error {
	rules := &s.res.Strategy
	if f := rules.Default; f != nil {
		f(obj)
	}
	if obj.GetUID() == "" {
		s.fillSystemFields(obj)
	}
	if f := rules.Allocate; f != nil {
		if err := f(ctx, reader{s.reg}, obj, nil); err != nil {
			return s.apiError(err, obj.GetName())
		}
	}
	admit(obj)
	obj.SetResourceVersion("1") // updates have one
	errs := s.validatePlain(obj)
	errs = append(errs, s.validateStored(ctx, obj)...)
	if err := s.invalid(obj.GetName(), errs); err != nil {
		return err
	}
	obj.SetResourceVersion("")
	value, err := s.encode(ctx, obj, nil, Hooks{})
	if err != nil {
		return err
	}
	if _, err := s.write(ctx, store.Op{Key: s.key(obj.GetNamespace(), obj.GetName()), Value: value}, obj, nil); err != nil {
		return s.apiError(err, obj.GetName())
	}
	return nil
}

func (s *Store) validateStored(ctx context.Context, obj Object) field.ErrorList {
	switch rules := &s.res.Strategy; {
	case rules.ValidateUpdate != nil:
		return rules.ValidateUpdate(ctx, obj, obj.DeepCopyObject().(Object))
	case rules.Validate != nil:
		return rules.Validate(ctx, obj)
	}
	return nil
}
