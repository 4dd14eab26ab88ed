/**
 * Checks that the endpoints of a continuous backup serve the same keys as their snapshots contain. A gRPC proxy with a
 * namespace strips its prefix from the changes, which would then overwrite other keys. etcd's proxy forwards the whole
 * snapshot all the same, and tsetcd's refuses it.
 */
import { Cluster, KV } from '../../api/gen/methods.ts';
import { RpcError, wholeStoreRefusal } from '../../api/status.ts';
import { asBuffer, latin1ToBytes } from '../../base/bytes.ts';
import { DiskError, type DiskFile } from '../../base/disk.ts';
import { OperationError } from '../../base/operation-error.ts';
import { pluralizeCount } from '../../base/text/plural.ts';
import { quote } from '../../base/text/quote.ts';
import type { Client } from '../../client/client.ts';
import { isGrpcProxyMemberList } from '../../client/health/member-list.ts';
import { openAnonymousDiskFile } from '../../host/disk/anonymous-file.ts';
import type { ClusterAccess } from '../../ops/cluster-access.ts';
import { OfflineToolError } from '../../server/offline/errors.ts';
import type { BackupEncryption } from '../crypto/encryption.ts';
import { Fingerprinter } from '../lineage/fingerprint.ts';
import { fetchSnapshotFromBestMember } from '../snapshot-source.ts';
import type { StorageContext } from '../storage-context.ts';
import { type SnapshotInfo, writeSnapshotFile } from '../take-backup.ts';
import { compareKeySummaries, type KeySummary, SnapshotKeys } from './snapshot-keys.ts';

/** Ends the backup job. Its exit status keeps a service manager from restarting it with the same endpoints. */
export class EndpointMismatch extends OperationError {
  constructor(evidence: string) {
    super(
      'invalidInput',
      `${evidence} a gRPC proxy with --namespace, and changes recorded through it would overwrite other keys. ` +
        'Give a continuous backup the endpoints of members, or of a proxy without a namespace. If it has run through this one before, restore its earlier backups only with --backup=NAME, which omits the changes',
      { reason: 'endpointDoesNotMatchSnapshot' },
    );
  }
}

/** @throws EndpointMismatch if the error, or one of its causes, is a proxy's refusal of a snapshot */
export function checkProxyRefusal(error: unknown): void {
  if (error instanceof RpcError && error.status.message === wholeStoreRefusal.message)
    throw new EndpointMismatch('the endpoint serves no snapshots. It is');
  if (error instanceof Error) checkProxyRefusal(error.cause);
}

const describeKeys = ({ count, first }: KeySummary): string =>
  `${pluralizeCount(count, 'key')}${first === undefined ? '' : ` starting with ${quote(latin1ToBytes(first))}`}`;

export class EndpointCheck {
  readonly #cluster: ClusterAccess;
  readonly #key: BackupEncryption | undefined;
  #hasMatched = false;

  constructor(cluster: ClusterAccess, key: BackupEncryption | undefined) {
    this.#cluster = cluster;
    this.#key = key;
  }

  /**
   * Verifies a new full snapshot, and compares it with the endpoints.
   * @throws EndpointMismatch; OfflineToolError if the snapshot could not be restored
   */
  async checkSnapshot(
    { offline, tool }: Pick<StorageContext, 'offline' | 'tool'>,
    snapshot: DiskFile,
    { clusterId, comparableEndpoints = [] }: SnapshotInfo,
    tracer = new Fingerprinter(),
  ): Promise<{ readonly revision: number }> {
    const keys = new SnapshotKeys();
    const checked = await offline.checkSnapshotRestorable(tool, snapshot, {
      addEntry: (bucket, key, value) => tracer.addEntry(bucket, key, value),
      addRow: (row) => {
        tracer.addRow(row);
        keys.addRow(row);
      },
    });
    const revision = Math.max(1, tracer.revision);
    const stored = keys.summarize();
    const verdicts = comparableEndpoints.map(async (endpoint) => {
      const served = await this.#fetchKeys(endpoint, { clusterId, revision, end: keys.end });
      const verdict = compareKeySummaries(stored, served);
      if (served !== undefined && verdict === 'different')
        throw new EndpointMismatch(
          `the changes from ${endpoint} do not match the snapshot: at revision ${revision}, it serves ${describeKeys(served)} where the snapshot has ${describeKeys(stored)}. It is probably`,
        );
      return verdict;
    });
    this.#hasMatched = (await Promise.all(verdicts)).includes('same');
    return checked;
  }

  /**
   * Compares a gRPC proxy with a temporary snapshot, unless it has matched before. A job that resumes a chain, or takes
   * a differential backup, has no full snapshot at hand. Any other failure leaves the question open.
   * @throws EndpointMismatch
   */
  async checkProxy(context: StorageContext, client: Client, stop = new AbortController().signal): Promise<void> {
    if (this.#hasMatched) return;
    const cluster = this.#cluster;
    let file: DiskFile | undefined;
    try {
      const { members } = await client.call(Cluster.memberList, {}, { timeoutMs: cluster.timeoutMs, signal: stop });
      if (!isGrpcProxyMemberList(members)) return;
      file = openAnonymousDiskFile(context.tool.disk, 'snapshot');
      const seal = await this.#key?.begin();
      const taken = await writeSnapshotFile(file, seal, (write, restart) =>
        fetchSnapshotFromBestMember({ cluster, reporter: context.reporter }, write, restart, stop, undefined),
      );
      await this.checkSnapshot(context, seal?.reader(file) ?? file, taken);
    } catch (error) {
      checkProxyRefusal(error);
      const expected = [RpcError, OperationError, DiskError, OfflineToolError];
      if (error instanceof EndpointMismatch || !(stop.aborted || expected.some((kind) => error instanceof kind)))
        throw error;
    } finally {
      file?.close();
      context.quiet();
    }
  }

  /** Returns undefined if the endpoint is unavailable, or no longer has the revision. */
  async #fetchKeys(
    endpoint: string,
    at: { readonly clusterId: string; readonly revision: number; readonly end: string | undefined },
  ): Promise<KeySummary | undefined> {
    const client = await this.#cluster.connect(endpoint);
    try {
      const range = { key: Uint8Array.of(0), rangeEnd: latin1ToBytes(at.end ?? '\0') };
      const request = { ...range, revision: at.revision, keysOnly: true, limit: 1 };
      const { header, count, kvs } = await client.call(KV.range, request, { timeoutMs: this.#cluster.timeoutMs });
      if (header?.clusterId.toString(16) !== at.clusterId) return undefined;
      return { count, first: kvs[0] && asBuffer(kvs[0].key).toString('latin1') };
    } catch (error) {
      if (error instanceof RpcError) return undefined;
      throw error;
    } finally {
      client.close();
    }
  }
}
