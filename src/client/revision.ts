import type { ResponseHeader } from '../api/gen/etcdserverpb.ts';

/** The store's revision in a response. The header is optional in the protocol, but members always send it. */
export const responseRevision = ({ header }: { readonly header?: ResponseHeader | undefined }): number =>
  header?.revision ?? 0;

/** The raft term in any response, if it has a header. */
export const responseTerm = (response: unknown): number | undefined =>
  (response as { readonly header?: ResponseHeader } | undefined)?.header?.raftTerm || undefined;
