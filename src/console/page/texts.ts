/** All texts of the page. A translation is another object of this shape. */
import type { HealthFinding, Presence } from '../protocol.ts';

/**
 * Formats a number as 1,234,567. The browser's own formats would delay the first view by tens of
 * milliseconds.
 */
export const formatThousands = (n: number): string => String(n).replace(/\B(?=(\d{3})+(?!\d))/g, ',');
const plural = (n: number, one: string, many = `${one}s`): string => `${formatThousands(n)} ${n === 1 ? one : many}`;

export const englishTexts = {
  title: 'etcd console',
  views: { keys: 'Keys', live: 'Live', leases: 'Leases & locks', cluster: 'Cluster', users: 'Users' },
  readOnly: 'read-only',
  noRights: (user: string) =>
    `No role of ${user} lets it read keys. An administrator can grant one, in the view Users.`,
  skip: 'Skip to the content',
  logout: 'Log out',
  theme: 'Switch between light and dark',
  close: 'Close',
  cancel: 'Cancel',
  again: 'Try again',
  copy: 'Copy name',
  copied: 'Copied',
  loading: 'Loading…',
  failed: 'That did not work',
  gone: 'The console is not reachable. It is tried again.',

  /** The reason for an unreachable console that sends no error. */
  cutOff: 'nothing came from it any more',

  /** Shown above every view, until the page is loaded again. */
  replaced:
    'This is another cluster, or one that was restored from a backup or set up anew: what you see is from before.',
  reload: 'Load the page again',
  otherCluster: 'This is the console of another cluster now.',

  /** Shown above every view. */
  trouble: {
    away: 'The console is not reachable. It is tried again.',
    refused: 'Changes cannot be followed: what you see may be old. It is tried again.',
    silent: 'No member of the cluster answers: what you see may be old, and nothing can be changed.',
    'no-leader': 'The cluster has no leader: what you see may be old, and nothing can be changed.',
    'cut-off':
      'The member that serves this page has lost the others: what you see may be old. Use the console of another member.',
    'no-space': 'The database has reached its quota: the cluster takes no writes.',
    corrupt: 'The members’ data differ: the cluster takes no writes.',
    look: 'See what helps',
  },

  login: {
    title: 'Log in',
    about: 'This cluster has users. What you see here is what your roles allow.',
    name: 'User',
    password: 'Password',
    button: 'Log in',
    ended: 'You are logged out: the session has ended. What is on the page stays.',
  },

  tree: {
    label: 'Keys',
    separator: 'Folders end at',
    root: 'All keys',
    empty: 'There are no keys here.',
    ownKey: '(key of this name)',
    more: 'Loading more…',
    count: (n: number) => plural(n, 'key'),
    selected: (n: number) => `${formatThousands(n)} selected`,
    select: (name: string) => `Select ${name}`,
    export: 'Export',
    delete: 'Delete',
    copy: 'Copy…',
    move: 'Rename…',
    newHere: 'New key here',
    actions: (name: string) => `Actions for ${name}`,
    clear: 'Clear',
    create: 'New key',
    earlier: 'Show earlier keys',
    jump: 'Go to…',
    jumpTo: 'The first key from',
    go: 'Go',
    reload: 'Read again',
  },

  search: {
    label: 'Search',
    placeholder: 'Search keys',
    kinds: { contains: 'contains', prefix: 'begins with', glob: 'pattern (* ** ?)' },
    kind: 'How to compare',
    values: 'in values too',
    ignoreCase: 'ignore case',
    go: 'Search',
    stop: 'Stop',
    all: 'Select all finds',
    none: 'Nothing was found.',
    anyCase: 'Search again, ignoring case',
    back: 'Back to the folders',
    progress: (found: number, scanned: number, total: number) =>
      `${plural(found, 'find')}, ${formatThousands(scanned)} of ${plural(total, 'key')} looked at`,
    full: 'There is more than is shown: search for something narrower.',
  },

  key: {
    none: 'Choose a key to see its value.',
    missing: 'This key is not there. It may have been deleted.',
    past: 'See what it was',
    tabs: { value: 'Value', history: 'History' },
    forms: {
      text: 'Text',
      json: 'JSON',
      yaml: 'YAML',
      hex: 'Hex',
      base64: 'Base64',
      kubernetes: 'Kubernetes',
      proto: 'by a .proto file',
    },
    form: 'Show as',
    schema: 'The .proto file of the program',
    type: 'Message',
    version: (n: number) => `version ${n}`,
    modified: (rev: number) => `revision ${rev}`,
    created: (rev: number) => `created at ${rev}`,
    lease: 'lease',
    expires: (text: string) => `expires in ${text}`,
    expired: 'expired',
    unknownTime: 'of which the cluster does not tell the time left',
    edit: 'Edit',
    download: 'Download',
    upload: 'Replace by a file',
    tooLarge: (sent: string, most: string) =>
      `This file is too large: sending it takes ${sent}, and the console accepts at most ${most}. Nothing was written.`,
    more: 'More',
    delete: 'Delete',
    changed: (rev: number) => `Changed meanwhile, at revision ${rev}.`,
    deleted: (rev: number) => `Deleted meanwhile, at revision ${rev}. Its history has the last value.`,
    show: 'Show it',
    long: 'This value is long. Here is its beginning; download it to see all.',
    binary: 'These bytes are no text. Replace them by a file.',
    lineEnds: 'This value mixes kinds of line ends, which an editor would change. Replace it by a file.',
  },

  edit: {
    title: 'Edit',
    newTitle: 'New key',
    name: 'Key',
    value: 'Value',
    checkAs: 'Edit as',
    checks: { text: 'plain text', json: 'JSON', yaml: 'YAML' },
    invalid: (kind: string, error: string) =>
      `This is not valid ${kind}: ${error}\nTo store it as it is, edit it as plain text.`,
    review: 'Review',
    checking: 'Checking…',
    back: 'Back to editing',
    unsaved: 'Your changes are not saved.',
    sent: 'Your changes may be stored already: closing this does not take them back.',
    discard: 'Discard them',
    save: 'Save',
    saved: 'Saved',
    same: 'Nothing was changed.',
    noName: 'A key has at least one character.',
    exists: 'This key is there already. Nothing was written.',
    conflict: (rev: number) =>
      `Somebody changed this key at revision ${rev}, after you had begun. Nothing was written. What saving changes now:`,
    deleted: 'Somebody deleted this key after you had begun. Nothing was written.',
    expired:
      'This key is gone: its lease ended, or somebody deleted it. Nothing was written. If you create it again, it stays until it is deleted.',
    takeTheirs: 'Discard mine',
    overwrite: 'Write mine over it',
    create: 'Create it again',
  },

  life: {
    label: 'Keep',
    kinds: { ever: 'until it is deleted', time: 'for a time', lease: 'as long as a lease' },
    fields: { ever: '', time: 'Seconds', lease: 'Lease' },
    noTime: 'The time is a number of seconds, from 1 on.',
    noLease: 'A lease is a hexadecimal number: see Leases & locks.',
  },

  history: {
    about: 'Choose a revision to see what it changed.',
    seenTimes: 'An etcd stores neither the time of a change nor its user: times are those that this page saw.',
    revision: 'Revision',
    change: 'Change',
    put: 'written',
    delete: 'deleted',
    size: 'Size',
    time: 'Time',
    user: 'User',
    compacted: (rev: number) => `Changes up to revision ${rev} are compacted.`,
    more: 'Only the newest changes are shown.',
    first: 'There is no earlier version to compare with.',
    gone: (rev: number) => `Revision ${rev} was compacted meanwhile: its value is gone.`,
    restore: 'Restore',
    restoreAbout: (rev: number) =>
      `Writes the value of revision ${rev} again, as a new version. What is there now stays in the history.`,
    unleased: 'This version went with its lease. Once restored, the key stays until it is deleted.',
    current: 'now',
  },

  diff: {
    label: 'Difference',
    same: 'No difference.',
    blanks: 'Only blanks and line ends differ.',
    binary: 'The bytes differ; they are no text.',
    all: (n: string) => `Show ${n} lines more`,
  },

  live: {
    prefix: 'Under prefix',
    filter: 'Key or value contains',
    pause: 'Pause',
    resume: 'Go on',
    empty: 'Changes appear here as they happen.',
    rate: (n: number) => `${formatThousands(n)} a second`,
    missed: (n: number) =>
      `Up to ${formatThousands(n)} more, not shown: they came too fast, or while the page was cut off.`,
    label: 'Changes',
  },

  leases: {
    title: 'Leases',
    locks: 'Locks and elections',
    id: 'Lease',
    left: 'Time left',
    unknown: 'not known',
    of: (granted: string) => `of ${granted}`,
    keys: 'Keys',
    moreKeys: (n: number) => `and ${formatThousands(n)} more`,
    none: 'There are no leases.',
    denied: 'The cluster lists leases only to users who may read all keys that are attached to them.',
    noLocks: 'Nobody holds a lock or stands for election.',
    total: (n: number) => plural(n, 'lease'),
    first: 'First leases',
    next: 'More leases',
    holder: 'Holder',
    waiting: (n: number) => `${formatThousands(n)} waiting`,
    revoke: 'Revoke',
    every: (seconds: number) => `There are many leases: they are looked at every ${formatThousands(seconds)} seconds.`,
    looked: (n: number, all: number) =>
      `The first ${formatThousands(n)} of ${formatThousands(all)} leases were looked at.`,
  },

  cluster: {
    healthy: 'Everything is well.',
    slowDisk: (ms: number) => `Writes wait for this member’s disk: a sync took ${ms} ms on average in the last minute.`,
    slowDiskRemedy: 'Give it a disk of its own, an SSD. Up to 10 ms is good.',
    members: 'Members',
    leader: 'leader',
    follower: 'follower',
    learner: 'learner',
    away: 'not reachable',
    unstarted: 'not started yet',
    columns: {
      name: 'Name',
      role: 'Role',
      version: 'Version',
      size: 'Size',
      lag: 'Behind',
      address: 'Address',
      actions: 'Actions',
    },
    inUse: (text: string) => `${text} in use`,
    entries: (n: number) => (n === 0 ? '–' : plural(n, 'entry', 'entries')),
    revision: (n: number) => `revision ${formatThousands(n)}`,
    plots: 'The last minutes',
    plotAbout: 'Read from the members’ metrics every two seconds, while this page is open.',
    noFigures: 'No member’s metrics can be read from here.',
    add: 'Add a member',
    peerUrl: 'Peer URL',
    compact: 'Compact',
  },

  plots: {
    puts: 'Writes a second',
    ranges: 'Reads a second',
    txns: 'Transactions a second',
    watchEvents: 'Events to watchers a second',
    sync: 'Disk sync, ms',
    apply: 'Applying a request, ms',
    size: 'Database, MB',
    memory: 'Memory, MB',
  },

  operations: {
    'move-leader': {
      label: 'Make leader',
      about: 'Hands the lead to this member. Writes pause for a moment.',
    },
    defragment: {
      label: 'Defragment',
      about:
        'Gives free space in the member’s database back to the disk. An etcd member answers nothing meanwhile: do one after the other, the leader last.',
    },
    snapshot: {
      label: 'Download snapshot',
      about: 'Downloads the whole database of this member: a backup from which a cluster can be restored.',
    },
    compact: {
      label: 'Compact',
      about:
        'Forgets the history up to the revision below. Keys stay as they are; their old versions cannot be read any more. The newest 1,000 changes are left unless you say otherwise.',
    },
    disarm: {
      label: 'Clear the alarm',
      about: 'Lets the cluster take writes again. Free space first, or the alarm comes back.',
    },
    'disarm-corrupt': {
      label: 'Clear the alarm',
      about:
        'Tells the cluster that the data of all members agree again. Replace the member with the wrong data first.',
    },
    'add-member': {
      label: 'Add',
      about:
        'Makes a new member known to the cluster. Start it afterwards with the flags that are shown then. As a learner it first copies the data and has no vote.',
    },
    'promote-member': { label: 'Promote', about: 'Gives this learner a vote. It must have caught up with the leader.' },
    'remove-member': {
      label: 'Remove',
      about: 'Takes this member out of the cluster for good. Its data directory cannot be used again.',
    },
    'revoke-lease': { label: 'Revoke', about: 'Ends this lease at once and deletes every key that is attached to it.' },
  },

  batch: {
    compacted:
      'The history was compacted since you began, so that it is not known any more what has changed. Close this and begin again.',
    more: (n: string) => `and ${n} more`,
    progress: (done: number, total: number) => `${formatThousands(done)} of ${formatThousands(total)}…`,
    stop: 'Stop',
    waits: 'Waiting for another change of these keys…',
    finish: 'Finish',
    soFar: (n: number) => `${plural(n, 'key')} so far…`,
    /** Changes that stopped halfway. */
    interrupted: {
      delete: (n: number) =>
        n === 0
          ? 'The deletion stopped. Keys may be gone.'
          : `The deletion stopped halfway: ${plural(n, 'key')} deleted, perhaps more.`,
      copy: (n: number) => `The copy stopped halfway: ${plural(n, 'key')} copied, perhaps more.`,
      move: (n: number) => `The renaming stopped halfway: ${plural(n, 'key')} renamed, perhaps more.`,
    },
    notBack: 'The undo stopped halfway: not all keys are back.',
    finished: {
      delete: (n: number) => `${plural(n, 'key')} deleted`,
      copy: (n: number) => `${plural(n, 'key')} copied.`,
      move: (n: number) => `${plural(n, 'key')} renamed.`,
    },
    notFinished:
      'The history was compacted meanwhile, so this cannot be finished here. Begin again for the remaining keys.',
    notUndone: 'The history was compacted meanwhile, so this cannot be undone.',
    /** Changes that another page has begun. */
    elsewhere: {
      delete: (n: number) => `Another page deletes keys: ${formatThousands(n)} so far.`,
      restore: (n: number) => `Another page brings keys back: ${formatThousands(n)} so far.`,
      copy: (n: number) => `Another page copies keys: ${formatThousands(n)} so far.`,
      move: (n: number) => `Another page renames keys: ${formatThousands(n)} so far.`,
      back: (n: number) => `Another page takes a change back: ${plural(n, 'key')} so far.`,
    },
  },

  remove: {
    title: 'Delete',
    about: (n: number) => `Deletes ${plural(n, 'key')}. This can be undone until the cluster compacts its history.`,
    type: (word: string) => `Type ${word} to delete them all`,
    done: (n: number) => `${plural(n, 'key')} deleted`,
    left: (n: number) => `Somebody changed ${plural(n, 'key')} meanwhile: left alone.`,
    undo: 'Undo',
    first: 'Not all deleted keys are back: finish the undo, or close it',
    undoing: (n: number) => `${plural(n, 'key')} restored so far…`,
    back: (n: number) => `${plural(n, 'key')} brought back.`,
    compacted: 'The history was compacted meanwhile: the deleted values are gone.',
    notBack: (n: number) =>
      `${plural(n, 'key')} could not be: written again meanwhile, without their lease, or part of a lock.`,
  },

  transfer: {
    copy: {
      button: 'Copy',
      about: 'The values stay as they are. A copy goes when the lease of its original ends.',
      planned: (n: number) => `${plural(n, 'key')} will be written:`,
      halfway: (done: number, total: number) =>
        `Not finished. Copied so far: ${formatThousands(done)} of ${plural(total, 'key')}, perhaps more.`,
    },
    move: {
      button: 'Rename',
      about: 'Each key is written under its new name and deleted under the old one at once.',
      planned: (n: number) => `${plural(n, 'key')} will be renamed to:`,
      halfway: (done: number, total: number) =>
        `Not finished. Renamed so far: ${formatThousands(done)} of ${plural(total, 'key')}, perhaps more. The others have their old names.`,
    },
    newName: 'New name',
    newPrefix: 'New beginning of the names',
    nothing: 'There is nothing to do: the keys are there already, or gone.',
    conflicts: (n: number) =>
      `${plural(n, 'key')} of that name ${n === 1 ? 'is' : 'are'} there with another value. Nothing was written.`,
    overwrite: 'Write over them',
    left: (n: number) => `Somebody changed ${plural(n, 'key')} meanwhile: left alone. Do it again to include them.`,
    goOn: 'Go on',
    goBack: 'Take it back',
    returned: (n: number) => `Not finished. Taken back so far: ${plural(n, 'key')}, perhaps more.`,
    notBack: (n: number) =>
      `Somebody changed ${plural(n, 'key')} meanwhile: left as they are. All others are as they were before.`,
  },

  findings: {
    'no-leader': {
      text: 'The cluster has no leader: nothing can be written.',
      remedy: 'Start the members that are away. More than half of them must run.',
    },
    'quorum-at-risk': {
      text: 'One more member lost, and nothing can be written.',
      remedy: 'Bring the member back, or remove it and add another.',
    },
    unreachable: {
      text: 'This member does not answer.',
      remedy: 'See whether its process runs, and whether its client URL can be reached from here.',
    },
    'cut-off': {
      text: 'This member has lost the others: it takes no writes, and its data may be old.',
      remedy:
        'See whether the members reach each other at their peer URLs, and whether their certificates are valid. Its log names the reason.',
    },
    'two-clusters': {
      text: 'This member leads a cluster of its own, since it was rescued or forced to go on alone: each of both takes writes that the other never gets.',
      remedy: 'Take a snapshot of both, and go on with one. `tsetcd doctor` says how.',
    },
    apart: {
      text: 'This member and another one have no connection with each other: the cluster may need a third one to go on.',
      remedy:
        'See whether both reach each other at their peer URLs: firewalls, routes, names. `tsetcd doctor` names both.',
    },
    'no-space': {
      text: 'The database has reached its quota: the cluster takes no writes.',
      remedy: 'Delete keys or compact, defragment each member, then clear the alarm.',
    },
    corrupt: {
      text: 'This member’s data differ from the others’.',
      remedy: 'Remove the member, empty its data directory, and add it again. Then clear the alarm.',
    },
    'quota-near': {
      text: 'The database comes near its quota.',
      remedy: 'Compact and defragment, or raise --quota-backend-bytes.',
    },
    fragmented: { text: 'Much of the database file is free space.', remedy: 'Defragment this member.' },
    learner: { text: 'This member is a learner: it has no vote yet.', remedy: 'Promote it when it has caught up.' },
    versions: { text: 'The members run different versions.', remedy: 'Finish the upgrade soon.' },
    lagging: {
      text: 'This member is behind the others.',
      remedy: 'Look at its disk and at the network between the members.',
    },
    unstarted: {
      text: 'This member was added and has not started yet.',
      remedy: 'Start it with these flags, with its name in place of NAME. Or remove it: it counts for the quorum.',
    },
  } satisfies Record<HealthFinding['kind'], { readonly text: string; readonly remedy: string }>,

  /** Texts for members that do not serve. */
  presence: {
    'cut-off': {
      label: 'cut off',
      text: 'This member has lost the others: it takes no writes, and its data may be old.',
      remedy: 'See whether the members reach each other at their peer URLs. Its log names the reason.',
    },
    refuses: {
      label: 'refuses the console',
      text: 'This member runs, and refuses the console.',
      remedy:
        'Nothing is wrong with its data: leave it in the cluster. Start the console with the user or certificate that it asks for.',
    },
    unreachable: {
      label: 'not reachable from here',
      text: 'This member runs, but the console cannot reach it.',
      remedy:
        'Leave it in the cluster. See whether its client URL is right, and whether a firewall or a name without address stands between.',
    },
    unknown: {
      label: 'no answer',
      text: 'This member does not answer, and nobody can tell whether it runs.',
      remedy: 'Look on its machine whether the process runs, before you remove it.',
    },
    unstarted: { label: 'not started yet', text: 'This member has never started.', remedy: 'Start it, or remove it.' },
    gone: {
      label: 'gone',
      text: 'This member is gone: nobody answers at its addresses, and no other member is connected with it.',
      remedy: 'Start it again. If its data are lost, replace it: "tsetcd cluster replace" says how.',
    },
  } satisfies Record<
    Exclude<Presence, 'serves'>,
    { readonly label: string; readonly text: string; readonly remedy: string }
  >,

  users: {
    off: 'Authentication is off: everybody may do everything.',
    users: 'Users',
    roles: 'Roles',
    noUsers: 'There are no users.',
    all: 'everything',
    from: (key: string) => `from ${key} on`,
    between: (from: string, to: string) => `${from} … ${to}`,
    below: (prefix: string) => `${prefix}…`,
    types: { read: 'read', write: 'write', readwrite: 'read and write' },
    question: 'May this user…?',
    user: 'User',
    read: 'read',
    write: 'write',
    what: 'What',
    key: 'Key, or a prefix with * at its end',
    ask: 'Ask',
    yes: (roles: string) => (roles === '' ? 'Yes, by several roles together.' : `Yes, by ${roles}.`),
    no: 'No.',
    denied: 'Only users with the role root see this.',
    role: 'Role',
    may: 'May',
    noKey: 'Name a key, or a prefix with * at its end.',
    giveRole: 'Give a role',
    allow: 'Allow more',
    changes: {
      'add-user': {
        title: 'New user',
        about:
          'What is named below may be done by this user alone, by a role of the same name. Leave the key empty to give roles later.',
        button: 'Add',
      },
      'add-role': { title: 'New role', about: 'Users who get this role may do what it allows.', button: 'Add' },
      'set-password': (name: string) => ({
        title: `New password: ${name}`,
        about: `Whoever logs in as ${name} needs the new password from now on, programs too.`,
        button: 'Change',
      }),
      'delete-user': (name: string) => ({
        title: `Delete the user ${name}`,
        about: `Nobody can log in as ${name} any more, and programs that do so are refused from now on.`,
        button: 'Delete',
      }),
      'give-role': (name: string) => ({
        title: `Give ${name} a role`,
        about: `${name} may then do what the role allows.`,
        button: 'Give',
      }),
      'take-role': (name: string, role: string) => ({
        title: `Take ${role} from ${name}`,
        about: `${name} loses what only this role allows, at once.`,
        button: 'Take away',
      }),
      'delete-role': (role: string) => ({
        title: `Delete the role ${role}`,
        about: 'All users who have this role lose what only it allows, at once.',
        button: 'Delete',
      }),
      grant: (role: string) => ({
        title: `Allow more: ${role}`,
        about: 'Holds for all users who have this role.',
        button: 'Allow',
      }),
      revoke: (role: string, keys: string) => ({
        title: `Take ${keys} from ${role}`,
        about: 'All users who have this role lose the right, at once.',
        button: 'Take away',
      }),
      on: {
        title: 'Switch authentication on',
        about:
          'From then on everybody has to log in, programs too. There must be a user root, who may do everything: know its password.',
        button: 'Switch on',
      },
      off: {
        title: 'Switch authentication off',
        about: 'From then on everybody who reaches the cluster may do everything, without a login.',
        button: 'Switch off',
      },
    },
  },

  keyboard: {
    title: 'Keyboard',
    rows: [
      ['/', 'search'],
      ['↑ ↓', 'move'],
      ['→ ←', 'open and close a folder'],
      ['Enter', 'show a key'],
      ['Space', 'select'],
      ['m', 'actions for a folder or key'],
      ['e', 'edit the key'],
      ['n', 'new key'],
      ['1 – 5', 'change the view'],
      ['?', 'this list'],
    ],
  },
} as const;

export type UiTexts = typeof englishTexts;
export const t: UiTexts = englishTexts;
