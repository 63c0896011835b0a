package storageversionmigrator

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"k8s.io/apiextensions-apiserver/pkg/apihelpers"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"

	"skiff/server/controllers/reconcile"
)

type definition = apiextensionsv1.CustomResourceDefinition

// startDefinition records in the resource's definition, if there is one, which of its generations
// the migration is for.
func (r *reconciler) startDefinition(ctx context.Context, m *migration) error {
	return r.updateDefinition(ctx, resourceOf(m).String(), func(d *definition) bool {
		setMigrating(d, apiextensionsv1.ConditionTrue, "MigrationRunning", fmt.Sprintf("Migration %s is running", m.Name))
		return true
	})
}

// finishDefinition records the end of a migration in a definition that waits for it.
func (r *reconciler) finishDefinition(ctx context.Context, name string, succeeded bool) error {
	return r.updateDefinition(ctx, name, func(d *definition) bool {
		started := apihelpers.FindCRDCondition(d, apiextensionsv1.StorageMigrating)
		storage, err := apihelpers.GetCRDStorageVersion(d)
		switch {
		case started == nil || started.Status != apiextensionsv1.ConditionTrue || err != nil:
			return false
		case !succeeded:
			setMigrating(d, apiextensionsv1.ConditionFalse, "MigrationFailed", "The migration has failed")
		case started.ObservedGeneration != d.Generation: // the storage version may have been another one meanwhile
			setMigrating(d, apiextensionsv1.ConditionFalse, "MigrationSucceeded", "The migration has succeeded but the stored versions have not been updated due to a generation mismatch")
		default:
			setMigrating(d, apiextensionsv1.ConditionFalse, "MigrationSucceeded", "The migration has succeeded and the stored versions have been updated")
			d.Status.StoredVersions = []string{storage}
		}
		return true
	})
}

func setMigrating(d *definition, status apiextensionsv1.ConditionStatus, reason, message string) {
	apihelpers.SetCRDCondition(d, apiextensionsv1.CustomResourceDefinitionCondition{Type: apiextensionsv1.StorageMigrating, Status: status, Reason: reason, Message: message})
	apihelpers.FindCRDCondition(d, apiextensionsv1.StorageMigrating).ObservedGeneration = d.Generation
}

// updateDefinition writes the status of a definition if it exists and change returns true.
func (r *reconciler) updateDefinition(ctx context.Context, name string, change func(*definition) bool) error {
	if strings.Count(name, ".") < 2 {
		return nil // the groups of custom resources have a dot
	}
	client := r.client.CoreV1().RESTClient()
	at := func(request *rest.Request) *rest.Request {
		return request.AbsPath("/apis", apiextensionsv1.SchemeGroupVersion.String()).Resource("customresourcedefinitions").Name(name).SetHeader("Accept", runtime.ContentTypeJSON)
	}
	js, err := at(client.Get()).DoRaw(ctx)
	if err != nil {
		return reconcile.IgnoreNotFound(err)
	}
	d := &definition{}
	if err := json.Unmarshal(js, d); err != nil || !change(d) {
		return err
	}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"resourceVersion": d.ResourceVersion}, "status": d.Status})
	if err != nil {
		return err
	}
	return reconcile.IgnoreNotFound(at(client.Patch(types.MergePatchType)).SubResource("status").Param("fieldManager", "migration-runner-controller").Body(patch).Do(ctx).Error())
}
