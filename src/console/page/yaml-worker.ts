/** Parses YAML in a worker, since a long text takes seconds. Replies with the first error, or an empty string. */
import { parseAllDocuments } from 'yaml';

onmessage = ({ data }: MessageEvent<string>) => {
  postMessage(parseAllDocuments(data).flatMap(({ errors }) => errors)[0]?.message ?? '');
};
