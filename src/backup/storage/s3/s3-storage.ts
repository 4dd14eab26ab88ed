/**
 * Backups in a bucket of any S3 service. Large files need random access, so they are staged in an anonymous temporary
 * file, which disappears even if the process is killed.
 */
import { createHash } from 'node:crypto';
import type { Disk, DiskFile } from '../../../base/disk.ts';
import { openAnonymousDiskFile } from '../../../host/disk/anonymous-file.ts';
import { BackupError } from '../../backup-error.ts';
import { backupFilePrefix } from '../../catalog.ts';
import {
  partialFileSuffix,
  smallFileBytesMax,
  type BackupStorage,
  type StorageTransferProgress,
  type StagedFile,
  type StorageFileInfo,
} from '../storage.ts';
import { getResponseHeader, S3Client, type S3RetryClock } from './s3-client.ts';
import type { S3Settings } from './s3-settings.ts';
import { findXmlElements, escapeXml, xmlRootName, xmlElementText } from './s3-xml.ts';

/** Size of each part in uploads and downloads. A file has at most 10,000 parts. */
const partBytesMin = 16 * 1024 * 1024;
const partsMax = 10_000;
const partTimeoutMs = 5 * 60_000;
/**
 * Timeout for starting a multipart upload, ms. It is generous because each attempt that times out may leave an orphaned
 * upload.
 */
const beginTimeoutMs = 30_000;
/** Storage classes whose objects must be retrieved before they can be read. */
const archiveClasses: ReadonlySet<string> = new Set(['GLACIER', 'DEEP_ARCHIVE']);

export interface S3StorageOptions {
  /** Cancels requests to the bucket. */
  readonly stop?: AbortSignal | undefined;
  readonly progress?: StorageTransferProgress;
  readonly time?: S3RetryClock;
}

export class S3Storage implements BackupStorage {
  readonly name: string;
  readonly #prefix: string;
  readonly #client: S3Client;
  readonly #disk: Disk;
  readonly #progress: StorageTransferProgress | undefined;

  constructor(name: string, settings: S3Settings, disk: Disk, options: S3StorageOptions = {}) {
    this.name = name;
    this.#prefix = settings.prefix;
    this.#client = new S3Client(name, settings, options.stop, options.time);
    this.#disk = disk;
    this.#progress = options.progress;
  }

  async list(): Promise<StorageFileInfo[]> {
    const found: StorageFileInfo[] = [];
    for await (const { xml, isEncoded } of this.#pages({ 'list-type': '2' }, backupFilePrefix, {
      'continuation-token': 'NextContinuationToken',
    }))
      for (const one of findXmlElements(xml, 'Contents')) {
        const name = this.#parseName(one, isEncoded);
        if (name !== undefined)
          found.push({
            name,
            bytes: Number(xmlElementText(one, 'Size')),
            changedMs: this.#parseTime(xmlElementText(one, 'LastModified')),
            ...(archiveClasses.has(xmlElementText(one, 'StorageClass')) && { isArchived: true }),
          });
      }
    const uploads = (await this.#uploads(backupFilePrefix)).map(({ name, begunMs }) => ({
      name: name + partialFileSuffix,
      bytes: 0,
      changedMs: begunMs,
    }));
    return [...found, ...uploads];
  }

  /**
   * Yields the XML of each page of a listing of objects or multipart uploads.
   * @param next  maps each query parameter that selects the next page to the XML element that holds its value
   */
  async *#pages(
    query: Readonly<Record<string, string>>,
    begin: string,
    next: Readonly<Record<string, string>>,
  ): AsyncGenerator<{ readonly xml: string; readonly isEncoded: boolean }> {
    const kind = 'uploads' in query ? 'ListMultipartUploadsResult' : 'ListBucketResult';
    // Some services do not support multipart uploads, or do not let every user list them.
    const statuses = 'uploads' in query ? [200, 400, 403, 404, 405, 501] : [200];
    let from: Readonly<Record<string, string>> = {};
    // There is no limit on the number of pages, since a backup job without delete permission accumulates millions of
    // files.
    for (const seen = new Set<string>(); !seen.has(JSON.stringify(from));) {
      seen.add(JSON.stringify(from));
      const parameters = { ...query, ...from, prefix: this.#prefix + begin, 'encoding-type': 'url' };
      const { status, body } = await this.#client.request('GET', '', statuses, { query: parameters });
      const text = body.toString('utf8');
      if (status !== 200) return;
      if (xmlRootName(text) !== kind)
        throw new BackupError(
          `the storage service of ${this.name} is not S3-compatible`,
          "check the endpoint: the port may belong to the service's web console instead of its S3 API",
          { reason: 'notS3Compatible' },
        );
      const isEncoded = xmlElementText(text, 'EncodingType') === 'url';
      yield { xml: text, isEncoded };
      if (xmlElementText(text, 'IsTruncated') !== 'true') return;
      const parseMarker = (from: string): string =>
        from === 'NextKeyMarker'
          ? this.#decodeListedKey(xmlElementText(text, from), isEncoded)
          : xmlElementText(text, from);
      const following = Object.fromEntries(Object.entries(next).map(([name, from]) => [name, parseMarker(from)]));
      if (Object.values(following)[0] === '')
        throw new BackupError(
          `the storage service of ${this.name} returned a truncated listing without a continuation token`,
        );
      from = following;
    }
    throw new BackupError(`the storage service of ${this.name} returned the same page of a listing twice`);
  }

  /**
   * Returns the name of a listed object without the location's prefix. Returns undefined for unrelated objects, which
   * some services list because they match only part of the requested prefix.
   */
  #parseName(xml: string, isEncoded: boolean): string | undefined {
    const name = this.#decodeListedKey(xmlElementText(xml, 'Key'), isEncoded);
    return this.#isOurs(name) ? name.slice(this.#prefix.length) : undefined;
  }

  /**
   * Decodes an object name from a listing. Tries the name both as given and URL-decoded, since some services ignore the
   * request to encode names, and others encode them without saying so.
   */
  #decodeListedKey(given: string, isEncoded: boolean): string {
    const names = isEncoded ? [decodeListedName(given), given] : [given, decodeListedName(given)];
    return names.find((name) => this.#isOurs(name)) ?? given;
  }

  #isOurs(name: string): boolean {
    return name.startsWith(this.#prefix + backupFilePrefix);
  }

  /**
   * Parses a modification time. There is no fallback value, since these times decide whether a backup job is considered
   * dead.
   */
  #parseTime(text: string): number {
    const ms = Date.parse(text);
    if (Number.isNaN(ms))
      throw new BackupError(`the storage service of ${this.name} does not report modification times`);
    return ms;
  }

  /** Lists multipart uploads that were neither completed nor aborted. */
  async #uploads(begin: string): Promise<{ readonly name: string; readonly id: string; readonly begunMs: number }[]> {
    const next = { 'key-marker': 'NextKeyMarker', 'upload-id-marker': 'NextUploadIdMarker' };
    const found = [];
    for await (const { xml, isEncoded } of this.#pages({ uploads: '' }, begin, next))
      for (const one of findXmlElements(xml, 'Upload')) {
        const name = this.#parseName(one, isEncoded);
        if (name !== undefined)
          found.push({
            name,
            id: xmlElementText(one, 'UploadId'),
            // SeaweedFS omits this time. The heartbeat file of a backup decides whether its job is dead.
            begunMs: Date.parse(xmlElementText(one, 'Initiated')) || 0,
          });
      }
    return found;
  }

  async stat(name: string): Promise<StorageFileInfo | undefined> {
    const { status, headers } = await this.#client.request('HEAD', name, [200, 404]);
    if (status === 404) return undefined;
    const [bytes, written] = [
      getResponseHeader(headers, 'content-length'),
      getResponseHeader(headers, 'last-modified'),
    ];
    // Some proxies strip these headers from responses without a body. Fall back to a listing.
    if (bytes === '' || written === '') return (await this.list()).find((one) => one.name === name);
    return { name, bytes: Number(bytes), changedMs: this.#parseTime(written) };
  }

  async read(name: string): Promise<Uint8Array | undefined> {
    const headers = { range: `bytes=0-${smallFileBytesMax}` };
    const answer = await this.#client.request('GET', name, [200, 206, 404, 416], { headers });
    const { status, body, code } = answer;
    // A proxy's own 404 says nothing about the file.
    if (status === 404 && code !== 'NoSuchKey') throw this.#client.refused(name, answer);
    if (status === 404) return undefined;
    // Status 416: an empty file has no first byte.
    if (status === 416) return new Uint8Array();
    if (body.length > smallFileBytesMax)
      throw new BackupError(`${name} is too large to be a backup manifest`, undefined, { reason: 'manifestTooLarge' });
    return body;
  }

  async write(name: string, bytes: Uint8Array): Promise<void> {
    await this.#client.request('PUT', name, [200], { body: bytes });
  }

  async remove(name: string): Promise<void> {
    if (!name.endsWith(partialFileSuffix)) {
      await this.#client.request('DELETE', name, [200, 204, 404]);
      return;
    }
    const whole = name.slice(0, -partialFileSuffix.length);
    for (const { name: of, id } of await this.#uploads(whole)) if (of === whole) await this.#abortUpload(whole, id);
  }

  async #abortUpload(name: string, uploadId: string): Promise<void> {
    await this.#client.request('DELETE', name, [200, 204, 404], { query: { uploadId } });
  }

  async stage(name: string): Promise<StagedFile> {
    const file = openAnonymousDiskFile(this.#disk, name);
    let uploadId: string | undefined;
    return {
      file,
      keep: async () => {
        const bytes = file.size();
        if (bytes <= partBytesMin)
          await this.#client.request('PUT', name, [200], { body: readPart(file, 0, bytes), timeoutMs: partTimeoutMs });
        else {
          const begun = await this.#client.request('POST', name, [200], {
            query: { uploads: '' },
            timeoutMs: beginTimeoutMs,
          });
          uploadId = xmlElementText(begun.body.toString('utf8'), 'UploadId');
          await this.#upload(name, uploadId, file, bytes);
          uploadId = undefined;
        }
        file.close();
      },
      abandon: async () => {
        file.close();
        try {
          if (uploadId !== undefined) await this.#abortUpload(name, uploadId);
        } finally {
          // Remove the object too: the upload may have succeeded although its response was lost.
          await this.remove(name);
        }
      },
    };
  }

  async #upload(name: string, uploadId: string, file: DiskFile, bytes: number): Promise<void> {
    const segmentBytes = Math.max(partBytesMin, Math.ceil(bytes / partsMax));
    let parts = '';
    for (let n = 1, at = 0; at < bytes; n++, at += segmentBytes) {
      const query = { partNumber: String(n), uploadId };
      const body = readPart(file, at, segmentBytes);
      const { headers } = await this.#client.request('PUT', name, [200], { query, body, timeoutMs: partTimeoutMs });
      this.#progress?.('upload', Math.min(bytes, at + segmentBytes), bytes);
      // Some proxies strip the ETag header. Without server-side encryption, the ETag is the MD5.
      const tag = getResponseHeader(headers, 'etag') || `"${createHash('md5').update(body).digest('hex')}"`;
      parts += `<Part><PartNumber>${n}</PartNumber><ETag>${escapeXml(tag)}</ETag></Part>`;
    }
    const body = Buffer.from(`<CompleteMultipartUpload>${parts}</CompleteMultipartUpload>`, 'utf8');
    const done = await this.#client.request('POST', name, [200, 404], {
      query: { uploadId },
      body,
      timeoutMs: partTimeoutMs,
    });
    // If the response to the first request was lost, the retry finds no upload, but the file exists.
    if (done.status !== 200 && (await this.stat(name))?.bytes !== bytes) throw this.#client.refused(name, done);
  }

  async open(name: string): Promise<DiskFile> {
    const bytes = (await this.stat(name))?.bytes;
    if (bytes === undefined) throw new BackupError(`${name} is not in ${this.name} any more`);
    const file = openAnonymousDiskFile(this.#disk, name);
    try {
      for (let at = 0; at < bytes; at += partBytesMin) {
        const end = Math.min(bytes, at + partBytesMin);
        const headers = { range: `bytes=${at}-${end - 1}` };
        const { body } = await this.#client.request('GET', name, [200, 206], { headers, timeoutMs: partTimeoutMs });
        if (body.length !== end - at)
          throw new BackupError(`${this.name} gave ${body.length} bytes of ${name} instead of ${end - at}`);
        file.write(body, at);
        this.#progress?.('download', end, bytes);
      }
      return file;
    } catch (error) {
      file.close();
      throw error;
    }
  }
}

function readPart(file: DiskFile, at: number, bytesMax: number): Uint8Array {
  const bytes = Buffer.alloc(Math.min(bytesMax, file.size() - at));
  file.read(bytes, at);
  return bytes;
}

/** Decodes a name from a listing. */
function decodeListedName(name: string): string {
  if (!name.includes('%') && !name.includes('+')) return name;
  try {
    return decodeURIComponent(name.replaceAll('+', ' '));
  } catch {
    return name;
  }
}
