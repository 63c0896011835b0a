package podspec

import (
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// noBacksteps checks that a path does not contain the element "..".
func noBacksteps(p string, fld *field.Path) field.ErrorList {
	if slices.Contains(strings.Split(p, "/"), "..") {
		return field.ErrorList{field.Invalid(fld, p, "must not contain '..'")}
	}
	return nil
}

// descendingPath checks that a path is relative and does not contain "..".
func descendingPath(p string, fld *field.Path) field.ErrorList {
	var errs field.ErrorList
	if path.IsAbs(p) {
		errs = append(errs, field.Invalid(fld, p, "must be a relative path"))
	}
	return append(errs, noBacksteps(p, fld)...)
}

// projectedPath checks the path of a file in a volume. Names that start with ".." are reserved
// for the kubelet, which writes the files.
func projectedPath(p string, fld *field.Path) field.ErrorList {
	errs := descendingPath(p, fld)
	if strings.HasPrefix(p, "..") && !strings.HasPrefix(p, "../") {
		errs = append(errs, field.Invalid(fld, p, "must not start with '..'"))
	}
	return errs
}

// fileMode checks the permissions of a file in a volume.
func fileMode(mode *int32, fld *field.Path) field.ErrorList {
	if mode == nil || *mode >= 0 && *mode <= 0o777 {
		return nil
	}
	return field.ErrorList{field.Invalid(fld, *mode, "must be a number between 0 and 0777 (octal), both inclusive")}
}

// keyToPath checks the mapping of a secret's or config map's key to a file in a volume.
func keyToPath(k *corev1.KeyToPath, fld *field.Path) field.ErrorList {
	errs := required(fld.Child("key"), k.Key)
	errs = append(errs, required(fld.Child("path"), k.Path)...)
	errs = append(errs, projectedPath(k.Path, fld.Child("path"))...)
	errs = append(errs, fileMode(k.Mode, fld.Child("mode"))...)
	return append(errs, userID(k.User, fld.Child("user"))...)
}
