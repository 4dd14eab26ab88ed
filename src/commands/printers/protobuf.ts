/** `-w protobuf`: the encoded response, without a line end. */
import * as pb from '../../api/gen/etcdserverpb.ts';
import { methods } from '../../api/gen/methods.ts';
import type { ProtoCodec, MessageInit } from '../../api/proto-io.ts';
import { CommandError, ExitCode } from '../process/exit.ts';
import { BufferedStdout, writeStdout } from '../process/output.ts';
import type { OutputFormat, ResponseWithMessage } from './response-kinds.ts';
import type { PrintOptions } from './print-options.ts';

/** For some responses, etcd's client can encode only the header, so only that is printed. */
const headerOnly = ({ header }: { readonly header: pb.ResponseHeader | undefined }): void => {
  if (header !== undefined) writeStdout(pb.ResponseHeader.encode(header));
};

export function protobufFormat(_options: PrintOptions): OutputFormat {
  const show =
    <T>(codec: ProtoCodec<T>) =>
    (m: T): void =>
      writeStdout(codec.encode(m as MessageInit<T>));
  const printMessage = ({ typeName, message }: ResponseWithMessage): void => {
    const codec = methods.find(({ response }) => response.typeName === typeName)?.response;
    if (codec !== undefined) writeStdout(codec.encode(message));
  };
  return {
    put: show(pb.PutResponse),
    get: show(pb.RangeResponse),
    range: (head) => {
      const out = new BufferedStdout();
      // Write the fields in the order of their numbers, as in the complete message.
      out.bytes(pb.RangeResponse.encode({ header: head.header }));
      return {
        pairs: (kvs) => out.bytes(pb.RangeResponse.encode({ kvs })),
        end: () => {
          out.bytes(pb.RangeResponse.encode({ more: head.more, count: head.count }));
          out.flush();
        },
      };
    },
    del: show(pb.DeleteRangeResponse),
    txn: show(pb.TxnResponse),
    // Omit the watch id, which has a meaning only within its stream.
    watch: (r) => writeStdout(pb.WatchResponse.encode({ ...r, watchId: 0 })),
    grant: headerOnly,
    // etcdctl prints no protobuf output for a lease revoke.
    revoke: () => {
      throw new CommandError(ExitCode.BadFeature, 'marshal unsupported for type *clientv3.LeaseRevokeResponse');
    },
    keepAlive: headerOnly,
    timeToLive: (r) => headerOnly(r.response),
    leases: headerOnly,
    memberList: show(pb.MemberListResponse),
    member: printMessage,
    moveLeader: printMessage,
    alarm: show(pb.AlarmResponse),
    downgrade: printMessage,
    authChange: printMessage,
    roleGet: (r) => writeStdout(pb.AuthRoleGetResponse.encode(r.response)),
    roleList: show(pb.AuthRoleListResponse),
    userGet: (r) => writeStdout(pb.AuthUserGetResponse.encode(r.response)),
    userList: show(pb.AuthUserListResponse),
    authStatus: show(pb.AuthStatusResponse),
  };
}
