import type { ResponseHeader } from '../api/gen/etcdserverpb.ts';

/** The store's revision in a response. The header is optional in the protocol, but members always send it. */
export const responseRevision = ({ header }: { readonly header?: ResponseHeader | undefined }): number =>
  header?.revision ?? 0;
