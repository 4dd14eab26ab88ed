// The random key and lease calls that all differential runs share.

/** The kinds of call, each with its relative frequency. */
export const keyCalls = [
  [10, 'put'],
  [10, 'range'],
  [2, 'stream'],
  [3, 'delete'],
  [10, 'txn'],
  [1, 'grant'],
  [0.4, 'revoke'],
];

/**
 * Sends one random call of this kind to both servers. Calls made through `both` also record the response's revision,
 * unlike those made directly through `pair`.
 */
export async function keyCall(kind, { pair, both, g }) {
  switch (kind) {
    case 'put':
      return both('KV/Put', g.putRequest());
    case 'range':
      return both('KV/Range', g.rangeRequest());
    case 'stream':
      return pair.collect('KV/RangeStream', streamRequest(g));
    case 'delete':
      return both('KV/DeleteRange', g.deleteRequest());
    case 'txn':
      return both('KV/Txn', g.txnRequest());
    case 'grant': {
      const request = g.grantRequest();
      const answer = await both('Lease/LeaseGrant', request);
      if (answer.reply !== undefined && !g.leases.includes(request.ID)) g.leases.push(request.ID);
      return answer;
    }
    case 'revoke': {
      const ID = g.lease();
      const answer = await both('Lease/LeaseRevoke', { ID });
      g.leases = g.leases.filter((l) => l !== ID);
      return answer;
    }
  }
}

/**
 * Generates a RangeStream request. It avoids a sort target without a sort order, for which etcd sorts each chunk
 * separately and continues after its last key, and so repeats or skips keys.
 */
function streamRequest(g) {
  const request = g.rangeRequest();
  if ((request.sort_order ?? 0) === 0) delete request.sort_target;
  return request;
}
