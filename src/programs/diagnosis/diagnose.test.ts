import { describe, expect, test } from 'vitest'
import { formatFindings } from '../command/cluster/format-findings.ts'
import type { NodeStatus } from '../../cluster/node/node-status.ts'
import type { OperationsStatus } from '../../cluster/operating/operations-status.ts'
import { protocolCapabilities } from '../../protocols/consensus.ts'
import { diagnose } from './diagnose.ts'
import type { Finding } from '../../server/diagnosis/finding.ts'
import type { MemberAnswer } from '../../server/diagnosis/member-answer.ts'
import { answer, silent } from './member-answer.test-support.ts'

const nowMs = 1_700_000_000_000

const messages = (members: readonly MemberAnswer[], severity: string): string[] =>
  diagnose({ members, nowMs })
    .filter((finding) => finding.severity === severity)
    .map(({ message }) => message)

const gib = 1024 ** 3
const operations: OperationsStatus = {
  store: { bytes: gib, historyBytes: gib / 4, quotaBytes: 2 * gib, state: 'ok' },
  disk: { freeBytes: 50 * gib, isLow: false },
  crowded: [],
  leaderless: [],
  activity: { reads: 0, writes: 0 },
  leadership: { changesTotal: 1, changesLastHour: 1, forMs: 60_000 },
  watchers: { setAside: 0, setAsideTotal: 3, resyncsTotal: 0 },
  isEligible: true,
  hindrances: [],
  rateLimitedTotal: 0,
  access: { isEnabled: true },
  lastBackup: { atMs: nowMs - 3_600_000, revision: 80, bytes: 1_000 },
  replicaChecks: [{ group: 1, name: 'default', atMs: nowMs, isSound: true, faulty: [] }],
}

/** Three members; what `changes` says is so at the first, which leads. */
function withOperations(changes: Partial<OperationsStatus>, hosts = ['a', 'b', 'c']): MemberAnswer[] {
  const addresses = hosts.map((host, i) => `${host}:740${i + 1}`)
  const members = addresses.map((address, i) => ({ id: i + 1, address, isVoter: true, isConnected: true }))
  return addresses.map((address, i) => {
    const own = i === 0 ? { ...operations, ...changes } : operations
    return { ...answer(i + 1, { address, members, operations: own }), address }
  })
}

function wrong(members: readonly MemberAnswer[]): Pick<Finding, 'check' | 'severity' | 'node'>[] {
  return diagnose({ members, nowMs })
    .filter(({ severity }) => severity !== 'ok')
    .map(({ check, severity, node }) => ({ check, severity, node }))
}

describe('the doctor', () => {
  test('finds nothing wrong with a healthy cluster', () => {
    const findings = diagnose({ nowMs, members: [answer(1), answer(2), answer(3)] })
    expect(findings.every(({ severity }) => severity === 'ok')).toBe(true)
  })

  test('warns when the next failure stops writes, and when there are nodes that help nothing', () => {
    expect(messages([answer(1), answer(2), silent], 'warning')).toContain(
      'if one more node fails, all writes stop',
    )
    const alone = { ...answer(1), address: '10.0.0.1:7400' }
    expect(messages([alone], 'warning')).toContain('if one more node fails, all writes stop')
    expect(messages([answer(1)], 'warning')).toEqual([])
    expect(
      messages(
        [1, 2, 3, 4].map((id) => answer(id)),
        'warning',
      ),
    ).toEqual(['4 nodes survive no more failures than 3'])
    expect(messages([answer(1), { ...silent, id: 2 }, silent], 'problem')).toContain('there is no quorum')
  })

  test('finds two leaders of one term, though only one of them still says so', () => {
    const rival = answer(2, { leader: 2, term: 4 })
    expect(messages([answer(1), rival, answer(3)], 'problem')).toEqual(['nodes 1 and 2 both lead in term 4'])
    expect(messages([answer(1), answer(2, { leader: 2, term: 5 }), answer(3)], 'problem')).toEqual([])
    expect(messages([answer(1), answer(2, { leader: 0 }), answer(3)], 'problem')).toEqual([])
  })

  test('warns of clocks that disagree, but not of a machine whose own clock is off from all of them', () => {
    expect(messages([answer(1, {}, 5_000), answer(2, {}, 5_010), answer(3, {}, 5_000)], 'warning')).toEqual(
      [],
    )
    expect(messages([answer(1, {}, -200), answer(2, {}, 400), answer(3)], 'warning')).toEqual([
      'the clock of node 2 is 600ms ahead of that of node 1 (measurement accuracy: 1 ms)',
    ])
  })

  test('tells slow disks and event loops that are held up by how bad they are', () => {
    const vitals = (maxMs: number, diskSyncP99Ms: number) => ({
      vitals: { loopDelay: { meanMs: 1, p50Ms: 1, p99Ms: 2, maxMs }, diskSyncP99Ms },
    })
    const members = [answer(1, vitals(20, 2)), answer(2, vitals(800, 30)), answer(3, vitals(20, 250))]
    expect(messages(members, 'problem')).toEqual([
      'event loop of node 2: delay p99 2 ms, longest 800 ms',
      'disk of node 3: a durable write takes p99 250 ms',
    ])
    expect(messages(members, 'warning')).toEqual(['disk of node 2: a durable write takes p99 30 ms'])
  })

  test('blames neither a disk nor a clock for a busy processor', () => {
    const loopDelay = { meanMs: 1, p50Ms: 1, p99Ms: 2, maxMs: 300 }
    const waiting = (diskWaitP99Ms: number) =>
      answer(1, { vitals: { loopDelay, diskSyncP99Ms: 300, diskWaitP99Ms } })
    const late = { ...answer(2, {}, 600), roundTripMs: 1_200 }
    expect(wrong([waiting(3), late, answer(3)])).toEqual([])
    expect(wrong([waiting(200), late, answer(3)])).toEqual([{ check: 'disk', severity: 'problem', node: 1 }])
  })

  test('warns of sustained slowness, and not of a burst', () => {
    const recent = {
      loopDelay: { meanMs: 1, p50Ms: 1, p99Ms: 60, maxMs: 90 },
      diskSyncP99Ms: 60,
      diskWaitP99Ms: 60,
    }
    const checksAt = (ms: number) =>
      wrong([answer(1, { vitals: { ...recent, sustainedP99Ms: { disk: ms, loop: ms } } })]).map(
        ({ check }) => check,
      )
    expect([checksAt(2), checksAt(60).toSorted()]).toEqual([[], ['disk', 'event-loop']])
  })

  test('warns before the heap reaches its limit', () => {
    const loopDelay = { meanMs: 1, p50Ms: 1, p99Ms: 2, maxMs: 3 }
    const using = (share: number) => [
      answer(1, { vitals: { loopDelay, heap: { usedBytes: share * gib, limitBytes: gib } } }),
    ]
    expect(wrong(using(0.7))).toEqual([])
    expect(wrong(using(0.9))).toEqual([{ check: 'heap', severity: 'warning', node: 1 }])
  })

  test('reports a full disk once', () => {
    const status = {
      problem: 'the disk is almost full',
      operations: { ...operations, disk: { isLow: true } },
    }
    expect(wrong([answer(1, status)])).toEqual([{ check: 'disk-space', severity: 'problem', node: 1 }])
  })

  test('warns of different versions and of a member that is far behind', () => {
    const members = [1, 2, 3].map((id) => ({
      id,
      address: '',
      isVoter: true,
      isConnected: true,
      matchIndex: id === 3 ? 100 : 20_000,
      state: 'replicate' as const,
    }))
    const found = messages(
      [answer(1, { lastIndex: 20_000, members }), answer(2), answer(3, { version: '1.1.0' })],
      'warning',
    )
    expect(found).toEqual([
      'node 3 is 19900 entries behind',
      'the nodes run different versions: 1.0.0 on 1, 2; 1.1.0 on 3',
    ])
  })

  test('names the command that replaces a silent node only while a quorum can do it', () => {
    const commands = (members: readonly MemberAnswer[]) =>
      diagnose({ nowMs, members }).flatMap(({ command }) => command ?? [])
    expect(commands([answer(1), answer(2), silent])).toContain('althing member replace 3')
    const without = commands([answer(1), { ...silent, id: 2 }, silent])
    expect(without.filter((each) => each.includes('replace'))).toEqual([])
    expect(without).toContain('althing backup FILE --all --serializable')
  })

  test('says with each thing that is wrong what to do, the worst first', () => {
    const findings = diagnose({ nowMs, members: [answer(1), { ...silent, id: 2 }, silent] })
    const wrong = findings.filter(({ severity }) => severity !== 'ok')
    expect(wrong.length).toBeGreaterThan(0)
    expect(wrong.every(({ advice }) => advice !== undefined && advice.length > 0)).toBe(true)
    const text = formatFindings(findings)
    expect(text.indexOf('PROBLEM')).toBe(0)
    expect(text.indexOf('ok  ')).toBeGreaterThan(text.lastIndexOf('PROBLEM'))
  })
})

describe('the safety of a cluster', () => {
  test('is in order with access control, a backup, room, and copies that are the same', () => {
    expect(wrong(withOperations({}))).toEqual([])
  })

  test.each<[string, Partial<OperationsStatus>, object]>([
    [
      'a full store',
      { store: { ...operations.store, state: 'full' } },
      { check: 'quota', severity: 'problem' },
    ],
    [
      'a store that is nearly full',
      { store: { ...operations.store, state: 'nearly-full' } },
      { check: 'quota', severity: 'warning' },
    ],
    [
      'a disk that is all but full',
      { disk: { freeBytes: 1e6, isLow: true }, isEligible: false },
      { check: 'disk-space', severity: 'problem', node: 1 },
    ],
    [
      'a disk that fills up',
      { disk: { freeBytes: gib / 2, isLow: false } },
      { check: 'disk-space', severity: 'warning', node: 1 },
    ],
    [
      'a node that may not lead',
      { isEligible: false },
      { check: 'leadership', severity: 'warning', node: 1 },
    ],
    [
      'watchers that do not read',
      { watchers: { setAside: 2, setAsideTotal: 9, resyncsTotal: 1 } },
      { check: 'watchers', severity: 'warning', node: 1 },
    ],
    [
      'an audit log that cannot be written',
      { access: { isEnabled: true, auditProblem: 'disk full' } },
      { check: 'audit', severity: 'problem', node: 1 },
    ],
    [
      'only partial backups of late',
      {
        lastBackup: { atMs: nowMs, revision: 1, bytes: 1, isPartial: true, fullAtMs: nowMs - 8 * 86_400_000 },
      },
      { check: 'backup', severity: 'warning' },
    ],
    [
      'an old backup',
      { lastBackup: { atMs: nowMs - 8 * 86_400_000, revision: 1, bytes: 1 } },
      { check: 'backup', severity: 'warning' },
    ],
    [
      'copies that differ',
      { replicaChecks: [{ group: 1, name: 'default', atMs: nowMs, isSound: false, faulty: [3] }] },
      { check: 'replicas', severity: 'problem', node: 1 },
    ],
  ])('is endangered by %s', (_, changes, expected) => {
    expect(wrong(withOperations(changes))).toEqual([expected])
  })

  test('has certificates that hold, and files of them that can be read', () => {
    const loopDelay = { meanMs: 1, p50Ms: 1, p99Ms: 2, maxMs: 3 }
    const dayMs = 86_400_000
    const certificates = [
      { file: 'ca.pem', endsWallMs: nowMs + 300 * dayMs },
      { file: 'http.pem', endsWallMs: nowMs + 10 * dayMs },
      { file: 'old.pem', endsWallMs: nowMs - dayMs },
    ]
    const unreadableCertificates = [{ file: 'node.pem', problem: 'it ends within a certificate' }]
    const members = [
      answer(1, { vitals: { loopDelay, certificates } }),
      answer(2, { vitals: { loopDelay, certificates: [], unreadableCertificates } }),
      answer(3),
    ]
    const found = diagnose({ members, nowMs }).filter(({ check }) => check === 'certificates')
    expect(found.map(({ severity, node, subject }) => [severity, node, subject])).toEqual([
      ['problem', 1, 'old.pem'],
      ['problem', 2, 'node.pem'],
      ['warning', 1, 'http.pem'],
      ['ok', 1, 'ca.pem'],
    ])
    const unreadable = found.find(({ subject }) => subject === 'node.pem')
    expect(unreadable?.message).toMatch(
      /^the certificate node\.pem of node 2 cannot be used: it ends within a certificate/,
    )
    expect(unreadable?.advice).toMatch(/^replace it with a complete file/)
  })

  test('needs access control and backups where others reach the nodes, and not on one machine', () => {
    const off = { access: { isEnabled: false } }
    const without = (members: MemberAnswer[]): MemberAnswer[] =>
      members.map((member) => {
        const { lastBackup: _, ...rest } = { ...operations, ...off }
        const status = { ...(member.status as NodeStatus), operations: rest }
        return { ...member, status }
      })
    expect(wrong(without(withOperations({})))).toEqual([
      { check: 'access', severity: 'problem' },
      { check: 'backup', severity: 'warning' },
    ])
    const local = ['127.0.0.1', 'localhost', '[::1]']
    expect(wrong(without(withOperations({}, local)))).toEqual([])
  })

  test('is endangered by voters that share a machine, but not by learners that do', () => {
    expect(wrong(withOperations({}, ['a', 'a', 'b']))).toEqual([{ check: 'quorum', severity: 'warning' }])
    const [first, second, third] = withOperations({}) as [MemberAnswer, MemberAnswer, MemberAnswer]
    const learner = { id: 4, address: 'a:7404', isVoter: false, isConnected: true, matchIndex: 100 }
    const members = [...(first.status?.members ?? []), { ...learner, state: 'replicate' as const }]
    const leader = { ...first, status: { ...(first.status as NodeStatus), members } }
    const four = [leader, second, third, { ...answer(4, { operations }), address: 'a:7404' }]
    expect(wrong(four)).toEqual([])
    expect(messages(four, 'ok')).toContain(
      'node 4 is a learner, 20 entries behind: it receives data but does not vote',
    )
  })

  test('is lost where a member has forgotten what it had acknowledged', () => {
    const [first, ...others] = withOperations({}) as [MemberAnswer, ...MemberAnswer[]]
    const members = (first.status?.members ?? []).map((each) =>
      each.id === 3 ? { ...each, hasLostData: true } : each,
    )
    const leader = { ...first, status: { ...(first.status as NodeStatus), members } }
    expect(wrong([leader, ...others])).toEqual([{ check: 'data-loss', severity: 'problem', node: 3 }])
  })
})

describe('a cluster on pbft', () => {
  const consensus = { protocol: 'pbft', faultsTolerated: 2, capabilities: protocolCapabilities.pbft } as const
  const findings = (answering: number, size: number): Finding[] => {
    const members = Array.from({ length: size }, (_, i) =>
      i < answering ? answer(i + 1, { consensus }) : { ...silent, id: i + 1 },
    )
    return diagnose({ members, nowMs })
  }
  const quorum = (answering: number, size: number): string | undefined =>
    findings(answering, size).find(({ check }) => check === 'quorum')?.message

  test('needs over two thirds of its members, and an even number is no fault', () => {
    expect([quorum(4, 4), quorum(7, 7), quorum(5, 7), quorum(4, 7)]).toEqual([
      '1 more node may fail without losing the quorum',
      '2 more nodes may fail without losing the quorum',
      'if one more node fails, all writes stop',
      'there is no quorum',
    ])
  })

  test('is not advised to change its members', () => {
    const commands = findings(5, 7).flatMap(({ command }) => command ?? [])
    expect(commands).toContain('althing backup FILE --all')
    expect(commands.filter((command) => command.includes('member'))).toEqual([])
  })
})
