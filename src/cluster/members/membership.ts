import { asAlthingError } from '../../core/contracts/errors.ts'
import { locationOf, type NodeLocation } from '../../core/contracts/location.ts'
import type { World } from '../../core/contracts/world.ts'
import { protocolCapabilities } from '../../protocols/consensus.ts'
import { isJoint, isVoterOf, membersOf } from '../../protocols/raft/configuration.ts'
import type { Configuration, NodeId } from '../../protocols/raft/types.ts'
import { peerVersion } from '../transport/message-codec.ts'
import type { PeerTransport } from '../transport/peer-transport.ts'
import type { StoreHost } from '../store/store-host.ts'
import type { ClusterProtocol } from '../node/cluster-protocol.ts'
import type { SystemChange, SystemEntry, SystemStore } from '../node/system-store.ts'
import type { AddressBook } from './address-book.ts'
import type { Admission, Sighting } from './admission.ts'
import { answering, CatchUp, following } from './catch-up.ts'
import { type MemberRecord, type MemberRecords, memberKeys } from './member-record.ts'
import { nextConfiguration } from './next-configuration.ts'
import { canDecide } from './quorum-safety.ts'

export interface MembershipOptions {
  /** The clock, network and disk to run on. */
  readonly world: World
  /** This node's member id. */
  readonly self: NodeId
  /** The id of the node's cluster. */
  readonly clusterId: string
  /** The id of this node's data folder. */
  readonly storageId: string
  /** This node's region and zone. */
  readonly location: NodeLocation
  /** The consensus protocol of the default store. */
  readonly protocol: ClusterProtocol
  /** This node's replica of the default store. */
  readonly host: StoreHost
  /** The cluster's metadata store. */
  readonly system: SystemStore
  /** The members' addresses. */
  readonly book: AddressBook
  /** Decides whether a connecting node may act as a member. */
  readonly admission: Admission
  /** This node's connections to the other members. */
  readonly transport: PeerTransport
  /** The election timeout, in milliseconds. */
  readonly electionTimeoutMs: number
  /** Whether the member holds replicas of groups other than the default store. */
  holdsGroups(id: NodeId): boolean
  /** Whether any group would lose its quorum without this member. */
  isNeeded(id: NodeId, answering: ReadonlySet<NodeId>): boolean
}

/** How often a leaving leader tries to hand over before it removes itself. */
const maxHandOvers = 3

/**
 * Runs on the cluster's leader. The member records in the default store say who should join or leave, and this
 * changes the consensus configuration step by step to match. A new leader resumes where the old one stopped.
 */
export class Membership {
  readonly #options: MembershipOptions
  readonly #catchUp: CatchUp
  readonly #waiting = new Set<() => void>()
  #isChanging = false
  #isWriting = false
  #handOvers = 0

  constructor(options: MembershipOptions) {
    this.#options = options
    this.#catchUp = new CatchUp(options.electionTimeoutMs)
  }

  get records(): MemberRecords {
    const { system } = this.#options
    return new Map(
      system.list<MemberRecord>(memberKeys.prefix).map(({ value }) => [value.id, value] as const),
    )
  }

  entry(id: NodeId): SystemEntry<MemberRecord> | undefined {
    return this.#options.system.get<MemberRecord>(memberKeys.record(id))
  }

  /** Returns a member's region and zone, from its last handshake or else from its record. */
  placeOf(id: NodeId): NodeLocation {
    const { self, location, admission } = this.#options
    return id === self ? location : locationOf(admission.sightings.get(id) ?? this.entry(id)?.value ?? {})
  }

  get configuration(): Configuration {
    return this.#options.host.group.configuration
  }

  /** The members that have recently responded to the leader. */
  get answering(): ReadonlySet<NodeId> {
    const { host, world, electionTimeoutMs } = this.#options
    return answering(host.group.status(), world.clock.monotonicMs(), electionTimeoutMs)
  }

  /** How long a learner awaiting promotion has been catching up, in milliseconds. Known only on the leader. */
  learnerForMs(id: NodeId): number | undefined {
    if (this.entry(id)?.value.promotes !== true) return undefined
    return this.#catchUp.learnerForMs(id, this.#options.world.clock.monotonicMs())
  }

  /** Advances pending membership changes. Call it several times per election timeout. */
  tick(): void {
    const { host, world } = this.#options
    if (!host.group.isLeaderReady) {
      this.#catchUp.reset()
      this.#handOvers = 0
    } else {
      const { configuration } = this
      const caughtUp = this.#catchUp.observe(world.clock.monotonicMs(), host.group.status())
      if (!isJoint(configuration) && !this.#isChanging) this.#changeConfiguration(configuration, caughtUp)
      if (!this.#isWriting) this.#write([...this.#handshakeWrites(), ...this.#removalWrites(configuration)])
    }
    this.wake()
  }

  /** Re-evaluates the conditions passed to {@link until}. */
  wake(): void {
    for (const check of [...this.#waiting]) check()
  }

  /** Waits for a condition. Resolves with false if the timeout passes first. */
  until(isTrue: () => boolean, timeoutMs: number): Promise<boolean> {
    if (isTrue()) return Promise.resolve(true)
    return new Promise((resolve) => {
      const finish = (value: boolean): void => {
        timer.cancel()
        this.#waiting.delete(check)
        resolve(value)
      }
      const check = (): void => {
        if (isTrue()) finish(true)
      }
      const timer = this.#options.world.timers.after(timeoutMs, () => finish(false))
      this.#waiting.add(check)
    })
  }

  #changeConfiguration(configuration: Configuration, caughtUp: ReadonlySet<NodeId>): void {
    const { host, world, protocol } = this.#options
    if (!protocolCapabilities[protocol.name].reconfiguration) return
    const next = this.#nextConfiguration(configuration, caughtUp)
    if (next === undefined || this.#handsOverFirst(next)) return
    world.logger.log('info', 'changing the members of the cluster', {
      voters: next.voters,
      learners: next.learners ?? [],
    })
    this.#isChanging = true
    host.group.changeConfiguration(next, (error) => {
      this.#isChanging = false
      if (error !== undefined)
        world.logger.log('info', 'could not change the members of the cluster; the leader will retry', {
          reason: error.message,
        })
      this.wake()
    })
  }

  /** The next configuration. If the remaining voters could not form a quorum now, removals wait, but joins proceed. */
  #nextConfiguration(configuration: Configuration, caughtUp: ReadonlySet<NodeId>): Configuration | undefined {
    const { records } = this
    const { host, world, book, electionTimeoutMs } = this.#options
    const view = { configuration, addresses: book.addresses, records, caughtUp }
    const next = nextConfiguration({ ...view, busy: this.#leaversStillNeeded() })
    const followers = following(host.group.status(), world.clock.monotonicMs(), electionTimeoutMs)
    if (next === undefined || canDecide(next.voters, followers)) return next
    return nextConfiguration({ ...view, busy: new Set(records.keys()) })
  }

  /** A leaving leader first hands over. If that fails, it leads until its removal commits (Raft thesis, 4.2.2). */
  #handsOverFirst(next: Configuration): boolean {
    const { host, self, world } = this.#options
    if (next.voters.includes(self) || this.#handOvers >= maxHandOvers) return false
    const { progress } = host.group.status()
    const candidates = [...this.answering]
      .filter((id) => next.voters.includes(id) && isVoterOf(this.configuration, id))
      .sort((a, b) => (progress.get(b)?.matchIndex ?? 0) - (progress.get(a)?.matchIndex ?? 0))
    const [successor] = candidates
    if (successor === undefined) return false
    this.#handOvers++
    world.logger.log('info', 'transferring leadership before leaving the cluster', { to: successor })
    host.group.transferLeadership(successor)
    return true
  }

  /** The leaving members that must stay for now: they can still hand over replicas, or a group needs their vote. */
  #leaversStillNeeded(): ReadonlySet<NodeId> {
    const { answering } = this
    const leaving = [...this.records.values()].filter(({ state }) => state === 'leaving')
    const isNeeded = (id: NodeId): boolean =>
      (answering.has(id) && this.#options.holdsGroups(id)) || this.#options.isNeeded(id, answering)
    return new Set(leaving.map(({ id }) => id).filter(isNeeded))
  }

  /** The writes that record what members' handshakes have shown: data folder, protocol version, region and zone. */
  #handshakeWrites(): SystemChange[] {
    const { admission, self, storageId, location } = this.#options
    const members = membersOf(this.configuration)
    // A lone node has no peer to mistake, and its store's revisions should count only the user's writes.
    if (members.length < 2) return []
    const ownSighting = { storageId, peerVersion, region: location.region, zone: location.zone }
    const sightings = new Map<NodeId, Sighting>([...admission.sightings, [self, ownSighting]])
    return [...sightings].flatMap(([id, sighting]) => {
      const entry = this.entry(id)
      const record: MemberRecord = entry?.value ?? { id, state: 'joined' }
      const isRecorded =
        record.storageId !== undefined &&
        record.peerVersion === sighting.peerVersion &&
        record.region === sighting.region &&
        record.zone === sighting.zone
      if (!members.includes(id) || isRecorded || sighting.storageId === undefined) return []
      const value: MemberRecord = {
        ...record,
        ...sighting,
        storageId: record.storageId ?? sighting.storageId,
      }
      return [{ key: memberKeys.record(id), value, modRevision: entry?.modRevision ?? 0 }]
    })
  }

  /** The writes that mark leaving members as removed, once the committed configuration no longer has them. */
  #removalWrites(configuration: Configuration): SystemChange[] {
    const { configurationIndex, commitIndex } = this.#options.host.group.status()
    if (isJoint(configuration) || configurationIndex > commitIndex) return []
    const members = membersOf(configuration)
    return [...this.records.values()]
      .filter(({ id, state }) => state === 'leaving' && !members.includes(id))
      .map(({ id, storageId }) => ({
        key: memberKeys.record(id),
        value: { id, state: 'removed', storageId } satisfies MemberRecord,
        modRevision: this.entry(id)?.modRevision ?? 0,
      }))
  }

  #write(changes: readonly SystemChange[]): void {
    if (changes.length === 0) return
    this.#isWriting = true
    this.#options.system
      .change(changes)
      .catch((error: unknown) => {
        const reason = asAlthingError(error).message
        this.#options.world.logger.log(
          'debug',
          "could not save the cluster's member list to the store; the leader will retry",
          { reason },
        )
      })
      .finally(() => {
        this.#isWriting = false
        this.wake()
      })
  }
}
