// Calls about keys and leases that every kind of run makes.

/** Weights. */
export const keyCalls = [
  [10, 'put'],
  [10, 'range'],
  [2, 'stream'],
  [3, 'delete'],
  [10, 'txn'],
  [1, 'grant'],
  [0.4, 'revoke'],
];

/** Makes one of them. @param both  sends it to both servers and notes the revision; `pair` the same without that */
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

/** A target without an order is left out: etcd sorts each chunk by itself and begins the next one behind its last row, so that keys come twice or never. */
function streamRequest(g) {
  const request = g.rangeRequest();
  if ((request.sort_order ?? 0) === 0) delete request.sort_target;
  return request;
}
