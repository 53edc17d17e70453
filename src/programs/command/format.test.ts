import { describe, expect, test } from 'vitest'
import { statusProblems } from '../../server/diagnosis/member-answer.ts'
import { answer, silent } from '../diagnosis/member-answer.test-support.ts'
import { formatCreated } from './cluster/group-command.ts'
import { formatDocument, formatHistory } from '../../blocks/config/format-config.ts'
import { formatItems, formatTxn, formatValue, formatWatchBatch } from './store/format-items.ts'
import { formatLocks } from '../../blocks/locks/format-locks.ts'
import { formatStatus } from './cluster/format-status.ts'
import { formatTable } from '../../core/base/format-table.ts'

const revisions = { createRevision: 3, modRevision: 5, version: 2, lease: 0 }

describe('a table', () => {
  test('has its texts at the left and its numbers at the right', () => {
    expect(
      formatTable([
        ['ID', 'NAME'],
        [7, 'seven'],
        [123, 'x'],
      ]),
    ).toBe('ID   NAME\n  7  seven\n123  x\n')
  })
})

describe('text of users', () => {
  const hostile = '\u001b[31m\r\n\tx'
  const shown = '\\x1b[31m\\x0d\\x0a\\x09x'

  test('makes no column and no row of a table', () => {
    expect(
      formatTable([
        ['A', 'B'],
        [hostile, 'x   y'],
      ]),
    ).toBe(`A${' '.repeat(shown.length)} B\n${shown}  x\\x20\\x20 y\n`)
  })

  test('makes no tab and no line among items, and keeps the lines of a value by itself', () => {
    const item = { key: hostile, value: hostile, ...revisions }
    expect(formatItems([item])).toBe(`${shown}\t${shown}\n`)
    expect(formatValue(item)).toBe('\\x1b[31m\r\n\tx\n')
    expect(formatValue({ valueBase64: 'AP8=', ...revisions })).toBe('base64:AP8=\n')
  })

  test('makes no line of a history or a configuration', () => {
    const version = {
      version: 1,
      cause: { kind: 'write' },
      author: hostile,
      message: hostile,
      atMs: 0,
    } as const
    expect(formatHistory([{ ...version, steps: [] }])).toBe(
      `1  1970-01-01 00:00:00Z  ${shown}  write  ${shown}\n`,
    )
    const stable = { ...version, values: { a: { isSecret: false, value: hostile } }, instances: {} } as const
    expect(formatDocument({ scope: 's', latest: 1, stable })).toBe(
      's: version 1\n  a = "\\u001b[31m\\r\\n\\tx"\n',
    )
  })
})

describe('the status', () => {
  test('shows each member with its lag behind the newest, and what is wrong below', () => {
    const text = formatStatus([answer(1), answer(2, { appliedIndex: 100 }), silent])
    expect(text.split('\n')).toEqual([
      'ID  ADDRESS         ROLE      TERM  COMMIT  APPLIED  LAG  KEYS  UP     SEEN  STATE',
      ' 1  127.0.0.1:7401  leader       4     120      120    0     7  1m 1s  -     ready',
      ' 2  127.0.0.1:7402  follower     4     120      100   20     7  1m 1s  -     ready',
      ' 3  127.0.0.1:7403  -         -     -       -        -    -     -      -     does not answer',
      'protocol raft: 1 of 3 voters may fail',
      '! node 3 (127.0.0.1:7403) does not answer',
      '',
    ])
  })

  test('lists the front doors, also those of a member that does not answer', () => {
    const endpoint = (id: number) => ({ name: 'etcd', address: `127.0.0.1:237${id}`, hasTls: true }) as const
    const members = [
      { id: 3, address: silent.address, isVoter: true, isConnected: false, doors: [endpoint(3)] },
    ]
    const text = formatStatus([
      answer(1, { doors: [{ ...endpoint(1), clients: 12 }], members }),
      answer(2),
      silent,
    ])
    expect(text.split('\n').slice(5, 9)).toEqual([
      'ID  DOOR  ADDRESS         TLS  CLIENTS',
      ' 1  etcd  127.0.0.1:2371  yes       12',
      ' 3  etcd  127.0.0.1:2373  yes  -',
      '',
    ])
  })

  test('lists the version of each process, and says if the workers are missing', () => {
    const processes = [
      { name: 'a:7400', version: '0.4.0', roles: [{ kind: 'node', name: '1' } as const] },
      {
        name: 'b',
        version: null,
        roles: ['1', '2', '3', '4', '5'].map((name) => ({ kind: 'queue', name }) as const),
      },
    ]
    expect(
      formatStatus([answer(1)], { processes, workersError: 'timeout' })
        .split('\n')
        .slice(3, 7),
    ).toEqual([
      'PROCESS  VERSION         RUNS',
      'a:7400   0.4.0           node 1',
      'b        too old to say  queue 1, queue 2, queue 3, queue 4 and 1 more',
      'hosts and workers are not listed: timeout',
    ])
  })

  test('tells the loss of the quorum, the lack of a leader, and a drill', () => {
    expect(statusProblems([answer(1), answer(2), answer(3)])).toEqual([])
    expect(statusProblems([answer(1), { ...silent, id: 2 }, silent]).at(-1)?.message).toContain(
      'no quorum: 1 of 3 answer, 2 are needed',
    )
    expect(statusProblems([answer(2), answer(3)])).toEqual([
      { kind: 'no-leader', message: 'the cluster has no leader at the moment' },
    ])
    const cut = answer(2, { blocked: [1, 3], problem: 'no leader is known' })
    expect(statusProblems([answer(1), cut, answer(3)]).map(({ message }) => message)).toEqual([
      'node 2: no leader is known',
      'node 2 is cut off from 1, 3 by an injected network partition',
    ])
  })
})

describe('items and changes', () => {
  test('are lines of key, tab, value, with bytes that are not text as base64', () => {
    const items = [
      { key: 'a', value: 'x y', ...revisions },
      { keyBase64: '/w==', valueBase64: 'AP8=', ...revisions },
    ]
    expect(formatItems(items)).toBe('a\tx y\nbase64:/w==\tbase64:AP8=\n')
  })

  test('changes tell their revision; a resync says that it is one', () => {
    const put = { type: 'put', item: { key: 'a', value: '1', ...revisions } } as const
    const gone = { type: 'delete', key: 'b', revision: 6 } as const
    expect(formatWatchBatch({ kind: 'events', revision: 6, events: [put, gone] })).toBe(
      '5\tput\ta\t1\n6\tdelete\tb\n',
    )
    expect(formatWatchBatch({ kind: 'progress', revision: 6 })).toBe('')
    expect(formatWatchBatch({ kind: 'resync', fromRevision: 2, revision: 6, items: [put.item] })).toBe(
      '# the changes since revision 2 are compacted; these are all keys at revision 6\n5\tput\ta\t1\n',
    )
  })

  test('a transaction tells its branch and each reply', () => {
    const replies = [
      { op: 'put' },
      { op: 'delete', deleted: 2 },
      { op: 'get', items: [{ key: 'a', value: '1', ...revisions }], count: 1, more: false },
    ] as const
    expect(formatTxn({ succeeded: false, revision: 9, replies })).toBe(
      'else, revision 9\nput: done\ndelete: 2 deleted\nget: 1 found\na\t1\n',
    )
  })
})

describe('locks', () => {
  test('show the holder with its times, and who waits, in order', () => {
    const holder = {
      token: 8,
      mode: 'write',
      owner: 'ann',
      note: 'backup',
      ttlMs: 30_000,
      lease: 1,
      queuedAtMs: 1_000,
      heldSinceMs: 2_000,
      sinceRenewalMs: 500,
      endsInMs: 29_500,
    } as const
    const waiter = { token: 9, mode: 'write', ttlMs: 30_000, lease: 2, queuedAtMs: 4_000 } as const
    expect(
      formatLocks([{ name: 'jobs', holder, holders: [holder], waiters: [waiter], revision: 9 }], 10_000),
    ).toBe(
      [
        'jobs: held by ann (backup)',
        '  token 8, ttl 30s',
        '  held for 8s',
        '  renewed 500ms ago, ends in 29.5s without a renewal',
        '  1. waits: token 9, for 6s',
        '',
      ].join('\n'),
    )
    const readers = [
      { ...holder, mode: 'read' },
      { ...waiter, mode: 'read', heldSinceMs: 9_000 },
    ] as const
    expect(
      formatLocks([{ name: 'jobs', holder: readers[0], holders: readers, waiters: [], revision: 9 }], 10_000),
    ).toBe(
      [
        'jobs: read by 2',
        '  reads: ann (backup), token 8, ttl 30s, held for 8s, renewed 500ms ago, ends in 29.5s without a renewal',
        '  reads: token 9, token 9, ttl 30s, held for 1s',
        '',
      ].join('\n'),
    )
    expect(formatLocks([], 0)).toBe('no lock is held\n')
    expect(formatLocks([{ name: 'jobs', holder: undefined, holders: [], waiters: [], revision: 1 }], 0)).toBe(
      'jobs: free\n',
    )
  })
})

test('a group that has fewer copies than were asked for says so', () => {
  const created = { name: 'g', url: 'althing://h:1', replicas: 3, isServing: true }
  const line = 'group g is running on nodes 1,2,3: althing://h:1/g\n'
  expect(formatCreated({ ...created, members: [1, 2, 3] })).toBe(line)
  expect(formatCreated({ ...created, members: [1] })).toBe(
    'group g is running on nodes 1: althing://h:1/g\nIt has 1 of 3 replicas. The others follow when members join.\n',
  )
})
