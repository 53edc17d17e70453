// Encodes, validates and compares the configurations (voters and learners) of a replicated group.
import { bytesFromText, textFromBytes } from '../../core/base/bytes.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import { isWholeNumber } from '../../core/contracts/whole-number.ts'
import type { Configuration, NodeId } from './types.ts'

/** Encodes the data of a `configuration` entry as UTF-8 JSON. Readers ignore fields that they do not know. */
export function encodeConfiguration(configuration: Configuration): Uint8Array {
  return bytesFromText(JSON.stringify(trimmed(configuration)))
}

/** Throws `corrupt` when the bytes are not a configuration. */
export function decodeConfiguration(bytes: Uint8Array): Configuration {
  let value: unknown
  try {
    value = JSON.parse(textFromBytes(bytes))
  } catch (cause) {
    throw new AlthingError('corrupt', 'a stored Raft membership configuration is not valid JSON', { cause })
  }
  const problem = configurationProblem(value)
  if (problem !== undefined)
    throw new AlthingError('corrupt', `a stored Raft membership configuration is damaged: ${problem}`)
  return trimmed(value as Configuration)
}

/** Describes why `value` is not a valid configuration, or returns `undefined` if it is. */
export function configurationProblem(value: unknown): string | undefined {
  if (typeof value !== 'object' || value === null) return 'it is not an object'
  const { voters, outgoingVoters = [], learners = [], addresses = {} } = value as Configuration
  const problem =
    membersProblem('voters', voters) ??
    membersProblem('outgoingVoters', outgoingVoters) ??
    membersProblem('learners', learners)
  if (problem !== undefined) return problem
  const both = learners.find((learner) => voters.includes(learner))
  if (both !== undefined) return `member ${both} is a voter and a learner`
  if (outgoingVoters.length > 0 && voters.length === 0) return 'it is joint without voters'
  return addressesProblem(addresses)
}

/** Validates the target of a membership change, which must have voters and must not be joint. */
export function targetProblem(target: Configuration): string | undefined {
  const problem = configurationProblem(target)
  if (problem !== undefined) return problem
  if (target.voters.length === 0) return 'a group needs a voter'
  return isJoint(target) ? 'the target of a change is not joint' : undefined
}

export function isJoint(configuration: Configuration): boolean {
  return (configuration.outgoingVoters?.length ?? 0) > 0
}

/** All nodes that receive the log, in ascending order: the voters of both sets, and the learners. */
export function membersOf({ voters, outgoingVoters = [], learners = [] }: Configuration): NodeId[] {
  return [...new Set([...voters, ...outgoingVoters, ...learners])].sort((a, b) => a - b)
}

/** The voters of both sets, without duplicates. */
export function votersOf({ voters, outgoingVoters = [] }: Configuration): NodeId[] {
  return [...new Set([...voters, ...outgoingVoters])]
}

export function isVoterOf(configuration: Configuration, id: NodeId): boolean {
  return configuration.voters.includes(id) || configuration.outgoingVoters?.includes(id) === true
}

export function sameVoters(a: Configuration, b: Configuration): boolean {
  return votersChanged(a, b) === 0 && isJoint(a) === isJoint(b)
}

/**
 * The first configuration on the way from `current`, which is not joint, to `target`. If at most one voter changes,
 * any two majorities overlap, so it is `target` itself (thesis section 4.1). Otherwise it is joint (section 4.3). A
 * voter that becomes a learner keeps voting in the outgoing set.
 */
export function stepTowards(current: Configuration, target: Configuration): Configuration {
  if (votersChanged(current, target) <= 1) return trimmed(target)
  return jointOf(current, target)
}

/** `target`, with the voters of `current` as outgoing ones. */
export function jointOf(current: Configuration, target: Configuration): Configuration {
  return trimmed({
    ...target,
    outgoingVoters: current.voters,
    ...(target.addresses !== undefined && { addresses: { ...current.addresses, ...target.addresses } }),
  })
}

/** The configuration that follows a joint one. */
export function leaveJoint(joint: Configuration): Configuration {
  const { voters, learners = [], addresses } = joint
  const final: Configuration = { voters, learners }
  if (addresses === undefined) return trimmed(final)
  const members = membersOf(final)
  const kept = Object.entries(addresses).filter(([id]) => members.includes(Number(id)))
  return trimmed({ ...final, addresses: Object.fromEntries(kept) })
}

/** Counts the nodes that vote in exactly one of the two configurations. */
function votersChanged(a: Configuration, b: Configuration): number {
  const removed = a.voters.filter((voter) => !b.voters.includes(voter))
  const added = b.voters.filter((voter) => !a.voters.includes(voter))
  return removed.length + added.length
}

/** Drops empty lists and unknown fields. */
function trimmed(configuration: Configuration): Configuration {
  const { voters, outgoingVoters, learners, addresses, historyDigest } = configuration
  return {
    voters,
    ...(outgoingVoters !== undefined && outgoingVoters.length > 0 && { outgoingVoters }),
    ...(learners !== undefined && learners.length > 0 && { learners }),
    ...(addresses !== undefined && { addresses }),
    ...(typeof historyDigest === 'string' && { historyDigest }),
  }
}

function membersProblem(name: string, ids: unknown): string | undefined {
  if (!Array.isArray(ids)) return `${name} is not a list`
  const wrong = ids.find((id) => !isWholeNumber(id, 1))
  if (wrong !== undefined) return `${name} holds ${JSON.stringify(wrong)}, which is not an integer > 0`
  return new Set(ids).size === ids.length ? undefined : `${name} holds a member twice`
}

function addressesProblem(addresses: unknown): string | undefined {
  if (typeof addresses !== 'object' || addresses === null) return 'addresses is not an object'
  for (const [id, address] of Object.entries(addresses)) {
    if (!isWholeNumber(Number(id), 1))
      return `addresses names ${JSON.stringify(id)}, which is not an integer > 0`
    if (typeof address !== 'string' || address === '') return `the address of member ${id} is not a string`
  }
  return undefined
}
