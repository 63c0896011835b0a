export interface Meta {
  name: string;
  namespace?: string;
  uid?: string;
  resourceVersion?: string;
  generation?: number;
  creationTimestamp?: string;
  deletionTimestamp?: string;
  finalizers?: string[];
  labels?: Record<string, string>;
  annotations?: Record<string, string>;
  ownerReferences?: (Reference & { uid: string; controller?: boolean })[];
  managedFields?: unknown;
}

/** An object of the API. Its other fields depend on its kind. */
export interface Obj {
  metadata: Meta;
  [field: string]: any;
}

export interface Reference {
  apiVersion?: string;
  kind: string;
  name: string;
  namespace?: string;
}

export interface Resource {
  group: string;
  version: string;
  plural: string;
  kind: string;
  namespaced: boolean;
}

/** A column of a meta.k8s.io Table. */
export interface TableColumn {
  name: string;
  type: string;
  format?: string;
  priority?: number;
}
