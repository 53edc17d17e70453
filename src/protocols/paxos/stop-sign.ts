/**
 * In Multi-Paxos, a change of voters takes two slots:
 *
 *     … old voters decide … stop sign │ … new voters decide … release …
 *
 * The stop sign names both sets, as a joint configuration. The release names only the new set. It is chosen once a
 * majority of the new voters has durably learned the stop sign. They can then recover without the old voters.
 */
import { decodeConfiguration, isJoint, jointOf, sameVoters } from '../raft/configuration.ts'
import type { Configuration, Entry } from '../raft/types.ts'

export function isStopSign({ kind, data }: Entry): boolean {
  return kind === 'configuration' && isJoint(decodeConfiguration(data))
}

/** The first configuration on the way to `target`. A change of learners or addresses needs no stop sign. */
export function firstStep(current: Configuration, target: Configuration): Configuration {
  return sameVoters(current, target) ? target : jointOf(current, target)
}
