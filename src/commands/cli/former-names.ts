/** The commands and flags of older etcd versions, which tutorials still show, and what to use instead. */

type NameKind = 'command' | 'clientFlag' | 'serverFlag';

const noV2 = 'leave it out, since etcd 3.6 removed the v2 API';

/** Each row has former names, separated by spaces, and the advice for them. */
const formerNames: Readonly<Record<NameKind, readonly (readonly [names: string, advice: string])[]>> = {
  command: [
    ['cluster-health', 'use `endpoint health --cluster`'],
    ['mk', 'use `put KEY VALUE --if-rev=0`'],
    ['update', 'use `put KEY VALUE`'],
    ['mkdir setdir updatedir', 'a prefix needs no directory, so use `put PREFIX/KEY VALUE`'],
    ['rmdir', 'use `del PREFIX/ --prefix`'],
    ['exec-watch', 'use `watch KEY -- COMMAND`'],
  ],
  clientFlag: [
    ['--ca-file', 'use --cacert'],
    ['--cert-file', 'use --cert'],
    ['--key-file', 'use --key'],
    ['--peers --endpoint -C', 'use --endpoints'],
    ['--username -u', 'use --user'],
    ['-D', 'use --discovery-srv'],
    ['--timeout --total-timeout', 'use --dial-timeout or --command-timeout'],
    ['--no-sync', 'leave it out, since only the given endpoints are used'],
    ['--quorum', 'leave it out, since reads are linearizable by default'],
    ['--forever', 'leave it out, since `watch` runs until it is interrupted'],
    ['--after-index', 'use --rev with the next revision'],
    ['--swap-with-index --with-index', 'use --if-rev'],
    ['--swap-with-value --with-value', 'use `txn` to compare a value'],
  ],
  serverFlag: [
    ['--enable-v2 --experimental-enable-v2v3', noV2],
    ['--ca-file', 'use --trusted-ca-file with --client-cert-auth'],
    ['--peer-ca-file', 'use --peer-trusted-ca-file with --peer-client-cert-auth'],
    ['--bind-addr', 'use --listen-client-urls'],
    ['--peer-bind-addr', 'use --listen-peer-urls'],
    ['--peer-addr', 'use --initial-advertise-peer-urls'],
    ['--peers --peers-file', 'use --initial-cluster'],
    ['--discovery', 'use --discovery-endpoints with --discovery-token'],
    ['--debug --log-package-levels', 'use --log-level'],
    ['--proxy', 'use `tsetcd grpc-proxy start` or `tsetcd gateway start`'],
  ],
};

/** @param name  a flag has its dashes */
export function explainFormerName(kind: NameKind, name: string): string | undefined {
  const [, advice] = formerNames[kind].find(([names]) => names.split(' ').includes(name)) ?? [];
  return advice && `${name} is from an older etcd: ${advice}`;
}
