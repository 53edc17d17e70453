import { assert } from '../../core/base/assert.ts'
import type { ConsensusProtocol } from '../../protocols/consensus.ts'
import { SeededRandom } from '../world/seeded-random.ts'
import { ConsensusGroup } from './consensus-group.ts'
import type { MemberLife } from './member-life.ts'
import { subjectOf } from './subjects.ts'

/** What a command costs under a leader that is established, with no batching and no fault. */
export interface DecisionCost {
  /** Between the members, for a command that comes alone, until all have applied it. */
  readonly messagesAlone: number
  /** For each further command of a client that sends the next when the last is answered. */
  readonly messagesInStream: number
  /** Message delays from the proposal until the leader has applied it. */
  readonly delaysToLeader: number
  /** And until the last member has. */
  readonly delaysToAll: number
}

const delayMs = 10
/** So long that no heartbeat falls into the measurement. */
const heartbeatMs = 10_000
const settleMs = 10 * delayMs

/** Counts the messages of the real machines. Every message takes the same time, and disks take none. */
export function measureDecision(protocol: ConsensusProtocol, nodes: number): DecisionCost {
  const { group, leader } = established(protocol, nodes)
  const { network, log, lives } = group
  const settle = (): number => {
    network.runUntil(network.nowMs + settleMs)
    const count = network.sentCount
    network.clearCounts()
    return count
  }
  const delaysUntil = (command: Uint8Array, appliers: readonly MemberLife[]): number => {
    const startMs = network.nowMs
    const isDone = (): boolean => haveApplied(appliers, log.indexOf(command))
    assert(isDone() || network.runUntil(startMs + settleMs, isDone), 'the command is applied')
    return Math.round((network.nowMs - startMs) / delayMs)
  }
  const propose = (): Uint8Array => {
    const command = log.command()
    leader.step({ type: 'propose', id: group.nextId(), data: [command] })
    return command
  }
  network.clearCounts()
  while (settle() > 0);
  const first = propose()
  const delaysToLeader = delaysUntil(first, [leader])
  const delaysToAll = delaysToLeader + delaysUntil(first, lives)
  const messagesAlone = settle()
  const further = 3
  for (let i = 0; i <= further; i++) delaysUntil(propose(), [leader])
  return {
    messagesAlone,
    messagesInStream: (settle() - messagesAlone) / further,
    delaysToLeader,
    delaysToAll,
  }
}

function established(
  protocol: ConsensusProtocol,
  nodes: number,
): { readonly group: ConsensusGroup; readonly leader: MemberLife } {
  const group = new ConsensusGroup(
    {
      protocol,
      nodes,
      liars: [],
      machine: { electionTimeoutMs: 10 * heartbeatMs, heartbeatMs, announceDelayMs: 1 },
      links: { delayMsMin: delayMs, delayMsMax: delayMs, lossShare: 0, doubleShare: 0, strayShare: 0 },
      diskMsMean: 0,
      snapshotEntries: Number.POSITIVE_INFINITY,
      keepEntries: 0,
    },
    subjectOf(protocol),
    new SeededRandom(1),
  )
  for (const member of group.members.values()) group.start(member)
  const { network, log, lives } = group
  network.runUntil(100 * heartbeatMs, () => haveApplied(lives, log.lastIndex))
  const [leader] = group.leaders
  assert(leader !== undefined, 'a leader is established')
  return { group, leader }
}

function haveApplied(lives: readonly MemberLife[], index: number): boolean {
  return index > 0 && lives.every(({ appliedIndex }) => appliedIndex >= index)
}
