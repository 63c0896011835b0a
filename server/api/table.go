package api

import (
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"skiff/server/registry"
)

var metaDocs = metav1.ObjectMeta{}.SwaggerDoc()

// defaultColumns are the columns of resources that define none.
var defaultColumns = []metav1.TableColumnDefinition{
	{Name: "Name", Type: "string", Format: "name", Description: metaDocs["name"]},
	{Name: "Created At", Type: "date", Description: metaDocs["creationTimestamp"]},
}

// tableOptions are the query parameters for Tables.
type tableOptions struct {
	include metav1.IncludeObjectPolicy
}

func (c *call) tableOptions() (tableOptions, error) {
	var in metav1.TableOptions
	if c.values != nil {
		if err := metav1.Convert_url_Values_To_v1_TableOptions(&c.values, &in, nil); err != nil {
			return tableOptions{}, apierrors.NewBadRequest(err.Error())
		}
	}
	o := tableOptions{include: in.IncludeObject}
	switch o.include {
	case "":
		o.include = metav1.IncludeMetadata
	case metav1.IncludeMetadata, metav1.IncludeNone, metav1.IncludeObject:
	default:
		return o, apierrors.NewBadRequest(fmt.Sprintf("Unable to convert to Table as requested: includeObject: Invalid value: %q: must be 'Metadata', 'Object', 'None', or empty", o.include))
	}
	return o, nil
}

// row returns an object's table row.
func (e *endpoint) row(o output, opts tableOptions, s stored) (metav1.TableRow, error) {
	row, err := e.cells(opts, &s)
	if err == nil {
		row.Object.Object, err = e.rowObject(o, opts, s)
	}
	return row, err
}

// cells returns a row without its object. If it has to decode the whole object, it keeps that in s.
func (e *endpoint) cells(opts tableOptions, s *stored) (row metav1.TableRow, err error) {
	var obj registry.Object
	if s.obj != nil || opts.include == metav1.IncludeObject || e.res.CellFields == nil {
		obj, err = e.object(*s)
		s.obj = obj
	} else {
		obj, err = e.store.DecodeCellFields(s.key, s.value, s.revision)
	}
	if err != nil {
		return row, err
	}
	if e.res.Cells != nil {
		row.Cells = e.res.Cells(obj)
	} else {
		row.Cells = []any{obj.GetName(), obj.GetCreationTimestamp().UTC().Format(time.RFC3339)}
	}
	if e.res.RowConditions != nil {
		row.Conditions = e.res.RowConditions(obj)
	}
	return row, nil
}

func (e *endpoint) rowObject(o output, opts tableOptions, s stored) (runtime.Object, error) {
	switch opts.include {
	case metav1.IncludeNone:
		return nil, nil
	case metav1.IncludeObject:
		return e.fromHub(s.obj, true)
	}
	return e.partial(o, s)
}

func (e *endpoint) columns() []metav1.TableColumnDefinition {
	if e.res.Columns != nil {
		return e.res.Columns
	}
	return defaultColumns
}

// respondTable writes a Table one row at a time.
func (c *call) respondTable(code int, o output, list registry.List, items []stored) error {
	opts, err := c.tableOptions()
	if err != nil {
		return err
	}
	meta := listMeta(list)
	if list.Revision == 0 && len(items) == 1 {
		meta = metav1.ListMeta{ResourceVersion: strconv.FormatInt(items[0].revision, 10)}
	}
	if o.media == mediaCBOR {
		return c.respondCBORTable(code, o, opts, meta, items)
	}
	b := c.body(code, string(o.media))
	whole := o.pretty || o.media == mediaYAML
	var buf []byte
	if !whole {
		buf = b.availableBuffer()
	}
	if buf, err = c.endpoint.appendTableHead(buf, o, opts, meta); err != nil {
		return err
	}
	for i, it := range items {
		if i > 0 {
			buf = append(buf, ',')
		}
		if buf, err = c.endpoint.appendRow(buf, o, opts, it); err != nil {
			return err
		}
		if !whole {
			if b.setBuffered(buf) != nil {
				return nil
			}
			buf = b.availableBuffer()
		}
	}
	return c.finishJSON(b, append(buf, "]}\n"...), o)
}

// appendRow appends a row. It encodes the row's object directly, because a
// RawExtension would encode and then copy it.
func (e *endpoint) appendRow(dst []byte, o output, opts tableOptions, s stored) ([]byte, error) {
	row, err := e.cells(opts, &s)
	if err != nil {
		return nil, err
	}
	if dst, err = appendJSON(append(dst, `{"cells":`...), row.Cells, false); err != nil {
		return nil, err
	}
	if len(row.Conditions) > 0 {
		if dst, err = appendJSON(append(dst[:len(dst)-1], `,"conditions":`...), row.Conditions, false); err != nil {
			return nil, err
		}
	}
	dst = append(dst[:len(dst)-1], `,"object":`...)
	if opts.include == metav1.IncludeMetadata {
		if js, ok := e.appendPartialJSON(dst, o, s); ok {
			return append(js, '}'), nil
		}
	}
	obj, err := e.rowObject(o, opts, s)
	if err != nil {
		return nil, err
	}
	if dst, err = appendJSON(dst, obj, false); err != nil {
		return nil, err
	}
	return append(dst[:len(dst)-1], '}'), nil
}

// appendTableHead appends the beginning of a Table, up to its rows.
func (e *endpoint) appendTableHead(dst []byte, o output, opts tableOptions, meta metav1.ListMeta) ([]byte, error) {
	dst, err := appendJSONHead(dst, o.metaGVK("").GroupVersion().String(), "Table", meta)
	if err != nil {
		return nil, err
	}
	columns, err := json.Marshal(e.columns())
	if err != nil {
		return nil, err
	}
	dst = append(dst, `,"columnDefinitions":`...)
	dst = append(dst, columns...)
	return append(dst, `,"rows":[`...), nil
}
