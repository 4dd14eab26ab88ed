/** Parses YAML in a worker, since a long text takes seconds. Replies with the first error, or an empty string. */
import { parseYamlDocuments } from '../../base/text/yaml-documents.ts';

onmessage = ({ data }: MessageEvent<string>) => {
  postMessage(parseYamlDocuments(data).flatMap(({ errors }) => errors)[0]?.message ?? '');
};
