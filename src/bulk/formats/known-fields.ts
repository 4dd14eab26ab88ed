/** All fields of the objects that other programs write, including those that an import does not need. */

/** `etcdctl get -w json`. */
export const etcdctlFields = {
  response: ['header', 'kvs', 'more', 'count'],
  header: ['cluster_id', 'member_id', 'revision', 'raft_term'],
  keyValue: ['key', 'value', 'create_revision', 'mod_revision', 'version', 'lease'],
};

/** `consul kv export`, and Consul's HTTP API. */
export const consulFields = {
  export: ['key', 'flags', 'value', 'namespace', 'partition'],
  api: ['Key', 'Flags', 'Value', 'Namespace', 'Partition', 'CreateIndex', 'ModifyIndex', 'LockIndex', 'Session'],
};

export const kubernetesFields = {
  List: ['apiVersion', 'kind', 'metadata', 'items'],
  ConfigMap: ['apiVersion', 'kind', 'metadata', 'immutable', 'data', 'binaryData'],
  Secret: ['apiVersion', 'kind', 'metadata', 'immutable', 'data', 'stringData', 'type'],
  /** ObjectMeta and ListMeta. */
  metadata: [
    'annotations',
    'clusterName',
    'continue',
    'creationTimestamp',
    'deletionGracePeriodSeconds',
    'deletionTimestamp',
    'finalizers',
    'generateName',
    'generation',
    'labels',
    'managedFields',
    'name',
    'namespace',
    'ownerReferences',
    'remainingItemCount',
    'resourceVersion',
    'selfLink',
    'uid',
  ],
};
