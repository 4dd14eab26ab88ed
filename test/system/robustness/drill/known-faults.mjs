/**
 * Former bugs in commands, as patches that reintroduce them.
 *
 * - `commands`: the operator commands to run.
 * - `changes`: file, text and replacement. Each text must occur exactly once.
 * - `shows`: the violation that the drill must report.
 * - `gone`: instead of these three, why the bug can no longer be reintroduced.
 */
export const faults = [
  {
    name: 'rescue-any-failure-is-no-answer',
    about:
      'rescue goes on while the cluster serves, when its members refuse the login or advertise addresses that lead nowhere',
    commands: 'rescue',
    shows: /a rescue goes on while the cluster serves/,
    changes: [
      [
        'src/commands/cluster/rescue.ts',
        "if (doubts.length === 0 || inv.flags.bool('end-other-members')) return;",
        'return;',
      ],
      [
        'src/ops/rescue/decide.ts',
        'if (serving !== undefined)',
        "if (serving?.status !== undefined && serving.endpoint !== '')",
      ],
      [
        'src/commands/cluster/rescue.ts',
        'endpoints: isNamed ? options.endpoints.filter((e) => e !== unresolvableEndpoint) : []',
        'endpoints: []',
      ],
    ],
  },
  {
    name: 'replace-takes-the-url-of-another-member',
    about: 'a member that has started under another name counts as the new one',
    commands: 'replaceMember',
    shows: /replace takes the url/,
    changes: [
      [
        'src/ops/replace/replace-plan.ts',
        "if (next !== undefined && next.name !== '' && next.name !== this.name)",
        "if (next !== undefined && next.name === '' && next.name !== '')",
      ],
    ],
  },
  {
    name: 'replace-takes-the-name-of-another-member',
    about: 'two members of one name',
    commands: 'replaceMember',
    shows: /replace takes the name/,
    changes: [
      [
        'src/ops/replace/replace-plan.ts',
        'if (namesake !== undefined)',
        'if (namesake !== undefined && namesake === old)',
      ],
    ],
  },
  {
    name: 'replace-takes-unreachable-for-dead',
    about: 'a member that serves is removed before its successor is there',
    commands: 'replaceMember',
    shows: /before its successor was there/,
    changes: [
      [
        'src/ops/replace/replace-plan.ts',
        'old !== undefined && (old.takesPart === false || old.learner)',
        "old !== undefined && old.presence !== 'serves'",
      ],
    ],
  },
  {
    name: 'backup-of-a-member-that-is-cut-off',
    about: 'acknowledged writes are missing in a backup that ended well',
    commands: 'backup',
    shows: /a backup ends with revision/,
    changes: [
      ['src/backup/snapshot-source.ts', 'Number(leader === 0n) * 4 +', ''],
      ['src/backup/snapshot-source.ts', '|| revision(b.m) - revision(a.m)', ''],
      ['src/backup/snapshot-source.ts', 'if (status.leader === 0n) return false;', 'if (timeoutMs > 0) return true;'],
    ],
  },
  {
    name: 'doctor-sees-no-member-that-is-cut-off',
    about: 'a member that answers and knows no leader counts as one that serves',
    commands: 'doctor',
    shows: /take no part|in truth/,
    changes: [
      [
        'src/client/health/presence.ts',
        "return as('cut-off', false, 'it has no leader')",
        "return as('serves', true, '')",
      ],
    ],
  },
  {
    name: 'doctor-takes-unreachable-for-dead',
    about: 'members that advertise addresses which lead nowhere from here are said to be gone',
    commands: 'doctor',
    shows: /takes no writes that does/,
    changes: [
      [
        'src/client/health/presence.ts',
        "return as('unreachable', true, 'it cannot be reached from here, but its peers",
        "return as('gone', false, 'it cannot be reached from here, but its peers",
      ],
    ],
  },
  {
    name: 'doctor-gives-up-a-cluster-that-it-does-not-see',
    about: 'a member that is cut off is asked alone, and cluster rescue is advised',
    commands: 'doctor',
    shows: /advises to give up members/,
    changes: [
      [
        'src/ops/doctor/member-rules.ts',
        'yield mayLeadElsewhere(c)',
        'yield mayLeadElsewhere(c) && c.responding.length === 0',
      ],
    ],
  },
  {
    name: 'join-asks-for-its-vote-at-once',
    about: 'a second member that is only tried for a moment ends all writes',
    commands: 'joinForAMoment',
    shows: /could fail before|takes no writes/,
    changes: [['src/ops/join/join.ts', 'const secondVoterUptimeMs = 30_000;', 'const secondVoterUptimeMs = 0;']],
  },
  {
    name: 'protected-cluster-takes-a-voter',
    about: 'member add asks nobody',
    commands: 'protectedAdd',
    shows: /without a question/,
    changes: [
      [
        'src/commands/cluster/member.ts',
        '!(await confirmWithPreview(inv, preview, {',
        "inv.args[0] !== 'new' && !(await confirmWithPreview(inv, preview, {",
      ],
    ],
  },
  {
    name: 'doctor-cannot-read-its-password-from-a-file',
    about: 'doctor logs in with a password on the command line only',
    commands: 'doctor',
    shows: /doctor cannot log in/,
    changes: [
      [
        'src/ops/doctor/collect-facts.ts',
        'await loginToAnyMember(options.client, options.probeTimeoutMs)',
        "await loginToAnyMember(typeof password === 'function' ? { ...options.client, password: 'function' } : options.client, options.probeTimeoutMs)",
      ],
    ],
  },
  {
    name: 'remedies-beside-a-variable',
    about: 'remedies of doctor end in --endpoints, which is refused where ETCDCTL_ENDPOINTS is set',
    commands: 'doctor',
    shows: /cannot be pasted/,
    changes: [
      ['src/ops/doctor/remedy-command.ts', 'target !== undefined && byVariable', "target === '' && byVariable"],
    ],
  },
  {
    name: 'rescue-keeps-the-first-copy',
    about: 'a second rescue keeps no copy, and says that it did',
    commands: 'rescue',
    shows: /shows m\d as it was, and it does not/,
    changes: [
      [
        'src/server/offline/rescue-copy.ts',
        'const kept = findMatchingCopy(tool, paths.dataDir, { wanted, logIsElsewhere }, readRaftState(tool, paths));',
        'const kept = disk.stat(wanted) === undefined ? undefined : { copy: wanted };',
      ],
    ],
  },
  {
    name: 'corrupt-member-0',
    about: 'doctor blames member 0 where nobody can tell whose data is wrong',
    commands: 'doctor',
    shows: /blames a member 0/,
    changes: [['src/ops/doctor/member-rules.ts', 'if (id === 0n)', 'if (id < 0n)']],
  },
  {
    name: 'replace-forgets-the-others',
    about: 'replace asks nobody but the old member, which it has removed',
    gone: 'a member that serves is removed last now, and answers before it ends: there is nobody left to be asked',
  },
  {
    name: 'even-voters-add-a-voter',
    about: 'doctor advises to add a voter that does not run',
    commands: 'doctor',
    shows: /advises to add a voter/,
    changes: [
      [
        'src/ops/doctor/member-rules.ts',
        "'add another member with server --join; it joins as a learner, and is promoted when it has caught up'",
        "c.command('member add NAME --peer-urls=URL')",
      ],
    ],
  },
  {
    name: 'replace-refuses-a-new-disk',
    about: 'a member whose disk has failed cannot come back under its own URLs',
    commands: 'replaceMember',
    shows: /does not put a new disk/,
    changes: [
      [
        'src/ops/replace/replace-plan.ts',
        'if (old === undefined || was?.mayLive !== true) return;',
        'if (old === undefined) return;',
      ],
    ],
  },
  {
    name: 'doctor-sees-no-certificates-between-members',
    about: 'certificates that members show each other end tomorrow, and doctor looks at those for clients alone',
    commands: 'doctor',
    shows: /certificates which members show each other/,
    changes: [
      [
        'src/ops/doctor/collect-facts.ts',
        'const urls = new Set(members.flatMap((m) => m.peerURLs));',
        "const urls = new Set(members.flatMap((m) => m.peerURLs).filter((url) => url.startsWith('http:')));",
      ],
      // Members also report their certificates as metrics.
      ['src/ops/doctor/certificate-rules.ts', 'yield* checkReportedCertificates(c, id);', ';'],
    ],
  },
];
