import { type Finding, ok, warning } from '../../server/diagnosis/finding.ts'
import type { MemberAnswer } from '../../server/diagnosis/member-answer.ts'
import { type SharedSight, sightAmong } from './member-sight.ts'

/** Checks the members' failure detectors, whose view of a member is its "sight". Finds slow and half-reachable ones. */
export function sightFindings(members: readonly MemberAnswer[]): Finding[] {
  const seen = members.flatMap((member) => {
    const shared = sightAmong(members, member.id)
    return shared === undefined ? [] : [{ member, shared }]
  })
  if (seen.length < 2) return []
  const warnings = seen.flatMap(({ member, shared }) => findingOf(member, shared))
  const areAllAlive =
    seen.length === members.length &&
    seen.every(({ shared: { sight } }) => sight.state === 'alive' || sight.state === 'recovered')
  return warnings.length > 0 || !areAllAlive
    ? warnings
    : [ok('members', 'all nodes can reach each other, and none is slow')]
}

function findingOf({ id, status }: MemberAnswer, { sight, by, among }: SharedSight): Finding[] {
  const about = { node: id, subject: sight.state, forMs: sight.forMs }
  const observers = by.length === among ? 'the other nodes' : `node ${by.join(' and ')}`
  // A full disk has its own finding.
  if (sight.state === 'degraded' && sight.degraded === 'disk-full' && status?.operations?.disk.isLow === true)
    return []
  if (sight.state === 'degraded') {
    const meaning = meanings[sight.degraded ?? ''] ?? sight.degraded ?? 'it is slow'
    const message = `node ${id} is degraded: ${meaning}`
    return [warning('members', message, adviceFor(sight.degraded), about)]
  }
  // A member that does not answer us either is already reported as silent.
  if ((sight.state !== 'suspect' && sight.state !== 'failed') || status === undefined) return []
  const verb =
    sight.state === 'failed'
      ? 'could not reach it, although it responds to this command'
      : 'got no reply to a recent health probe of it'
  const advice = 'check the network between them, and the load of both'
  return [warning('members', `node ${id}: ${observers} ${verb}`, advice, about)]
}

const meanings: Readonly<Record<string, string>> = {
  'event-loop': 'its event loop is blocked',
  'response-time': 'it answers the other nodes late',
  'local-health': 'it is missing replies from the other nodes',
  'disk-full': 'its disk is almost full',
}

function adviceFor(degraded: string | undefined): string {
  if (degraded === 'disk-full') return 'free space on its disk, or delete keys and compact'
  if (degraded === 'event-loop')
    return 'check what keeps its process busy, and whether its machine has a free core'
  return 'check the network to it, and the load of its machine'
}
