import { isLoopback } from '../../../core/contracts/address.ts'
import { durationArgument } from '../../../core/contracts/duration-argument.ts'
import type { Duration } from '../../../core/base/duration.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import type { PeerKey, World } from '../../../core/contracts/world.ts'
import { Bully } from '../../../protocols/election/bully.ts'
import { RaftElection } from '../../../protocols/election/raft-election.ts'
import { RingElection } from '../../../protocols/election/ring.ts'
import { Standing } from '../../../protocols/election/standing.ts'
import {
  type ElectionMachine,
  electionMachineDefaults,
  heartbeatsMissedMax,
} from '../../../protocols/election/types.ts'
import { keySegment } from '../../../core/block/names.ts'
import { peerKeysOf } from '../../../core/peers/peer-key.ts'
import { type Addressed, type ElectionMember, ElectionTransport } from './election-transport.ts'
import { type Elector, electorAlgorithms } from './elector-types.ts'
import { LockElector, type LockElectorOptions } from './lock-elector.ts'
import { MachineElector } from './machine-elector.ts'
import { SavedState } from './saved-state.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'

export interface MemberElectorOptions {
  /** The election algorithm. All members must use the same one. */
  readonly algorithm: 'bully' | 'ring' | 'raft'
  /** The clock, randomness, network and disk in use, real or simulated. */
  readonly world: World
  /** The election's name. Connections from nodes of other elections are refused. */
  readonly election: string
  /** This node's id, which must appear in `members`. */
  readonly id: number
  /** All 1 to 100 nodes of the election, in ring order. The list must be the same on every node. */
  readonly members: readonly ElectionMember[]
  /** The leader's heartbeat interval, which must be the same on every node. Default 500 ms. */
  readonly heartbeat?: Duration
  /**
   * For `bully` and `ring`: the longest time to deliver and handle a message. Set it generously, because a
   * later message can cause two leaders. Default 200 ms.
   */
  readonly maxDelay?: Duration
  /**
   * The folder for the election's state. `raft` requires it. With `bully` and `ring`, it prevents a restarted
   * node from reusing a term.
   */
  readonly folder?: string
  /** Encrypts and authenticates the members' traffic. 16 bytes or more, the same on all. Beyond loopback, it or the world's `tls` is required. */
  readonly secret?: string
  /** Allows a non-loopback address without a secret. Anyone who can reach the port can then disturb the election. */
  readonly isInsecure?: boolean
}

export type ElectorOptions = MemberElectorOptions | ({ readonly algorithm: 'lock' } & LockElectorOptions)

const optionNames = [
  'algorithm',
  'world',
  'election',
  'id',
  'members',
  'heartbeat',
  'maxDelay',
  'folder',
  'secret',
  'isInsecure',
]

/**
 * Opens an election with the chosen algorithm. `bully`, `ring` and `raft` run directly between the members,
 * and `lock` uses a store. A node can lead only after it calls `campaign`.
 * @throws `unavailable` if the address is in use, `conflict` if the folder is in use, `invalid-argument` or
 * `corrupt`.
 */
export async function openElector(options: ElectorOptions): Promise<Elector> {
  if (!electorAlgorithms.includes(options.algorithm))
    throw invalidArgument('algorithm', options.algorithm, `one of: ${electorAlgorithms.join(', ')}`)
  if (options.algorithm === 'lock') return new LockElector(options)
  const { world, id, members, folder, secret } = options
  assertKnownOptions(options, optionNames)
  keySegment('election', options.election)
  if (members.length < 1 || members.length > 100)
    throw invalidArgument('members', members.length, '1 to 100 members')
  const address = members.find((member) => member.id === id)?.address
  if (address === undefined) throw invalidArgument('id', id, 'the id of one of the members')
  const isSafe = world.network.isSecured === true || world.isSimulated === true || isLoopback(address)
  if (secret === undefined && !isSafe && options.isInsecure !== true)
    throw invalidArgument(
      'secret',
      secret,
      `set when listening on ${address}, unless you pass isInsecure: true`,
    )
  if (options.algorithm === 'raft' && folder === undefined)
    throw invalidArgument('folder', folder, 'a folder in which Raft can persist its vote')
  const peerKeys = secret === undefined ? [] : peerKeysOf(`election/${options.election}`, secret)
  if (secret !== undefined && world.network.supportsPeerKeys !== true)
    throw invalidArgument('secret', 'given', 'absent on a runtime whose TLS has no pre-shared keys')
  const savedState = folder === undefined ? undefined : new SavedState(world, folder)
  try {
    return await openMachine(options, peerKeys, savedState, await savedState?.open())
  } catch (error) {
    await savedState?.close()
    throw error
  }
}

async function openMachine(
  options: MemberElectorOptions,
  peerKeys: readonly PeerKey[],
  savedState: SavedState | undefined,
  state: Uint8Array | undefined,
): Promise<Elector> {
  const { world, algorithm, election, id, members } = options
  const heartbeatMs = durationArgument('heartbeat', options.heartbeat ?? electionMachineDefaults.heartbeatMs)
  // The machines differ only in their message types, and each talks only to its own kind.
  const machine = createMachine(options, heartbeatMs, state) as ElectionMachine<Addressed>
  const maxSilenceMs = heartbeatsMissedMax * heartbeatMs
  const elector = new MachineElector({ world, algorithm, id, heartbeatMs, maxSilenceMs, machine, savedState })
  const transport = new ElectionTransport<Addressed>(
    world,
    { election: `${algorithm} ${election}`, self: id, members, peerKeys },
    (message) => elector.step({ type: 'receive', message }),
  )
  try {
    await elector.start(transport)
    return elector
  } catch (error) {
    await elector.close()
    throw error
  }
}

function createMachine(
  { algorithm, id, members, world, maxDelay }: MemberElectorOptions,
  heartbeatMs: number,
  state: Uint8Array | undefined,
): unknown {
  const ids = members.map((member) => member.id)
  const nowMs = world.clock.monotonicMs()
  if (algorithm === 'raft') {
    const electionTimeoutMs = (heartbeatsMissedMax + 1) * heartbeatMs
    return new RaftElection(
      { id, members: ids, heartbeatMs, electionTimeoutMs, eligible: false, state },
      world.random,
      nowMs,
    )
  }
  const maxDelayMs = durationArgument('maxDelay', maxDelay ?? electionMachineDefaults.delayMsMax)
  const term = state === undefined ? 0 : Standing.termIn(state)
  const machineOptions = { id, members: ids, heartbeatMs, delayMsMax: maxDelayMs, term, eligible: false }
  return algorithm === 'bully' ? new Bully(machineOptions, nowMs) : new RingElection(machineOptions, nowMs)
}
