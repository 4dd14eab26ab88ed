import type { ResponseHeader } from '../api/gen/etcdserverpb.ts';
import { shareBetweenCopies } from './cross-copy-state.ts';

/** The store's revision in a response. The header is optional in the protocol, but members always send it. */
export const responseRevision = ({ header }: { readonly header?: ResponseHeader | undefined }): number =>
  header?.revision ?? 0;

/** The headers of responses that the leasing layer gave from its cache. Their revision may be outdated. */
export const cachedHeaders = shareBetweenCopies('cachedHeaders', () => new WeakSet<object>());
