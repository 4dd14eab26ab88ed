/**
 * Sends notifications to systemd, such as that the service is ready.
 *
 * By default, systemd accepts them only from the main process, but Node cannot open unix datagram sockets. So a
 * short-lived child process opens the socket, and passes its descriptor to this process over the IPC channel. The child
 * runs perl or python, one of which every system with systemd has. Node does not recognise the descriptor but leaves it
 * open, so this module can find it by its inode and write to it.
 *
 * The fallback is to run `systemd-notify`, which needs `NotifyAccess=all` unless the member runs as root.
 */
import { execFile, spawn } from 'node:child_process';
import { readdirSync, readlinkSync, writeSync } from 'node:fs';

/** Time limit for the child process, ms. */
const childMs = 5000;

/**
 * The Perl and Python scripts connect a datagram socket to the address in their first argument. They pass the socket to
 * the parent over descriptor 3, together with a line of JSON, and wait until that channel is closed. Perl has no
 * `sendmsg` function, so its script makes the system call by number, with the data layout of 64-bit Linux.
 */
const perl = `use Socket; my ($to, $call) = @ARGV; $to =~ s/^@/\\0/;
socket(my $s, AF_UNIX, SOCK_DGRAM, 0) or exit 1; connect($s, pack_sockaddr_un($to)) or exit 1;
my $text = '{"inode":"' . (stat $s)[1] . '"}' . "\\n"; my $rights = pack('Q l l l x4', 20, 1, 1, fileno $s);
my $part = pack('P Q', $text, length $text); my $message = pack('Q L x4 P Q P Q l x4', 0, 0, $part, 1, $rights, length $rights, 0);
syscall($call, 3, $message, 0) > 0 or exit 1; open(my $c, '<&=', 3); sysread($c, my $end, 1);`;
const python = `import array, os, socket, sys
s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM); to = sys.argv[1]; s.connect('\\0' + to[1:] if to[0] == '@' else to)
c = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM, fileno=3); c.setblocking(True)
c.sendmsg([b'{"inode":"%d"}\\n' % os.fstat(s.fileno()).st_ino], [(socket.SOL_SOCKET, socket.SCM_RIGHTS, array.array('i', [s.fileno()]))]); c.recv(1)`;
/** The system call number of sendmsg. */
const sendmsg: Readonly<Record<string, string>> = { x64: '46', arm64: '211', riscv64: '211' };

/**
 * Sends a state of sd_notify(3) to the service manager at `socket` (a path, or `@` and an abstract
 * name). Rejects when no method works.
 */
export async function notifySystemd(socket: string, state = 'READY=1'): Promise<void> {
  const call = sendmsg[process.arch];
  const ways: (readonly [string, readonly string[]])[] = [
    ...(call === undefined ? [] : [['perl', ['-e', perl, socket, call]] as const]),
    ['python3', ['-c', python, socket]],
    ['/usr/libexec/platform-python', ['-c', python, socket]],
  ];
  if (process.platform === 'linux' && /^[/@]/.test(socket))
    for (const [program, args] of ways) if (await sendViaChildSocket(program, args, state)) return;
  await new Promise<void>((resolve, reject) => {
    execFile('systemd-notify', [`--pid=${process.pid}`, state], { timeout: childMs }, (error) =>
      error === null ? resolve() : reject(error),
    );
  });
}

function sendViaChildSocket(program: string, args: readonly string[], state: string): Promise<boolean> {
  return new Promise((resolve) => {
    const child = spawn(program, args, { stdio: ['ignore', 'ignore', 'ignore', 'ipc'], timeout: childMs });
    let sent = false;
    child.on('error', () => resolve(false));
    child.on('exit', () => resolve(sent));
    child.once('message', (message) => {
      sent = send(`socket:[${String((message as { inode?: unknown }).inode)}]`, state);
      child.disconnect();
    });
  });
}

/** Finds the open descriptor whose entry in /proc/self/fd links to `link`, and writes the state to it. */
function send(link: string, state: string): boolean {
  for (const fd of readdirSync('/proc/self/fd')) {
    try {
      if (readlinkSync(`/proc/self/fd/${fd}`) !== link) continue;
      writeSync(Number(fd), `${state}\nMAINPID=${process.pid}\n`);
      return true;
    } catch {
      // The descriptor was closed after the directory was listed, as the one used for the listing always is.
    }
  }
  return false;
}
