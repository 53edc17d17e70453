import { hostPortForm } from '../../core/contracts/address.ts'
import { AlthingError, invalidArgument, refusal } from '../../core/contracts/errors.ts'
import { isJoint, isVoterOf, membersOf } from '../../protocols/raft/configuration.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import {
  conflict,
  contended,
  fieldsOf,
  optionalAddress,
  optionalFlag,
  optionalWhole,
  requiredText,
  requiredWhole,
} from '../operating/call-fields.ts'
import { namedProtocol, requireCapability } from '../node/cluster-protocol.ts'
import type { MemberSight } from '../node/node-status.ts'
import type { OperatorCall, Plain } from '../operating/operator-calls.ts'
import type { SystemChange } from '../node/system-store.ts'
import { olderRelease, removedMember } from './admission.ts'
import { drawSecret, encodeJoinToken, hashOfSecret, isSecret } from './join-token.ts'
import { type MemberRecord, memberKeys } from './member-record.ts'
import type { Membership, MembershipOptions } from './membership.ts'
import { riskOf } from './quorum-safety.ts'

export interface MemberCallsOptions
  extends Pick<MembershipOptions, 'world' | 'self' | 'clusterId' | 'protocol' | 'host' | 'system' | 'book'> {
  readonly membership: Membership
  /** The member's health, as this node's failure detector sees it. */
  sightOf(member: NodeId): MemberSight | undefined
  /** Makes the same call at the cluster's current leader. */
  forward(name: string, argument: Plain): Promise<Plain>
}

type Invitation = Pick<RecordFields, 'id' | 'address' | 'promotes'> & {
  readonly validForMs: number | undefined
}

type RecordFields = Partial<{ [Name in keyof MemberRecord]: MemberRecord[Name] | undefined }>

/** An unused invitation expires after this time. */
const invitationMsDefault = 24 * 60 * 60 * 1_000
/** How long a call waits for the change that it began. The change continues after that. */
const waitMsDefault = 20_000
const writeAttempts = 8

/**
 * The admin operations that add, replace and remove members (`althing member ...`). They run on the cluster's leader,
 * and only write member records. `Membership` then carries the changes out.
 */
export class MemberCalls {
  readonly #options: MemberCallsOptions

  constructor(options: MemberCallsOptions) {
    this.#options = options
  }

  /** The operations by name. `member.join` comes from a new node, which authenticates only with its invitation. */
  get calls(): Readonly<Record<string, OperatorCall>> {
    return {
      'member.list': async () => this.#list(),
      'member.add': async (argument) => this.#add(argument),
      'member.join': async (argument) => this.#join(argument),
      'member.promote': async (argument) => this.#promote(argument),
      'member.remove': async (argument) => this.#remove(argument),
      'member.replace': async (argument) => this.#replace(argument),
      'member.updateAddress': async (argument) => this.#updateAddress(argument),
    }
  }

  #list(): Plain {
    const { host, book, membership } = this.#options
    const { configuration, answering, records } = membership
    const { progress, lastIndex } = host.group.status()
    const ids = new Set([...membersOf(configuration), ...records.keys()])
    const members = [...ids]
      .sort((a, b) => a - b)
      .map((id) => {
        const record = records.get(id)
        const matchIndex = id === host.group.status().id ? lastIndex : progress.get(id)?.matchIndex
        const address = book.addressOf(id) ?? record?.address
        const seen = this.#options.sightOf(id)
        return {
          id,
          address,
          ...membership.placeOf(id),
          role: roleOf(configuration, id),
          state: record?.state ?? 'joined',
          isAnswering: answering.has(id),
          ...(matchIndex === undefined ? {} : { matchIndex, behind: lastIndex - matchIndex }),
          replacedBy: record?.replacedBy,
          expiresWallMs: record?.expiresWallMs,
          seen: seen as unknown as Plain | undefined,
        }
      })
    return { leader: host.group.leader, members }
  }

  async #add(argument: Plain): Promise<Plain> {
    const fields = fieldsOf(argument, ['id', 'address', 'learner', 'validForMs'])
    this.#requireCapabilities('add a member', 'reconfiguration', 'learners')
    const address = optionalAddress(fields, 'address')
    if (address !== undefined) this.#assertAddressFree(address, 0)
    const id = optionalWhole(fields, 'id')
    const promotes = optionalFlag(fields, 'learner') !== true
    return this.#invite({ id, address, promotes, validForMs: optionalWhole(fields, 'validForMs') }, [])
  }

  /** Invites a replacement. The dead member leaves in the same change that makes the new one a voter. */
  async #replace(argument: Plain): Promise<Plain> {
    const fields = fieldsOf(argument, ['dead', 'address', 'force', 'validForMs'])
    this.#requireCapabilities('replace a member', 'reconfiguration', 'learners')
    const dead = requiredWhole(fields, 'dead')
    const { membership } = this.#options
    const { configuration, answering } = membership
    if (!membersOf(configuration).includes(dead)) throw notAMember(dead)
    const address = optionalAddress(fields, 'address')
    if (address !== undefined) this.#assertAddressFree(address, dead)
    if (optionalFlag(fields, 'force') !== true) {
      if (answering.has(dead))
        throw conflict(
          `node ${dead} answers: it is not dead. To replace a running member, add the new one and then remove this one`,
        )
      this.#assertKeepsQuorum(configuration.voters, configuration.voters)
    }
    const validForMs = optionalWhole(fields, 'validForMs')
    return this.#invite({ id: undefined, address, promotes: true, validForMs }, [dead])
  }

  /** Stores an invitation under a new id, marks the `replaced` members as leaving, and returns the join token. */
  async #invite(invitation: Invitation, replaced: readonly NodeId[]): Promise<Plain> {
    const { world, system, membership, book, clusterId, protocol } = this.#options
    const secret = drawSecret(world.random)
    const { address, promotes, validForMs = invitationMsDefault } = invitation
    for (let attempt = 0; attempt < writeAttempts; attempt++) {
      const counter = system.get<number>(memberKeys.counter)
      const id = this.#freeId(invitation.id, counter?.value ?? 1)
      const record: MemberRecord = {
        id,
        state: 'invited',
        promotes,
        secretHash: hashOfSecret(secret),
        expiresWallMs: world.clock.wallMs() + validForMs,
        ...(address === undefined ? {} : { address }),
      }
      const next = Math.max(counter?.value ?? 1, id + 1)
      const changes: SystemChange[] = [
        { key: memberKeys.counter, value: next, modRevision: counter?.modRevision ?? 0 },
        { key: memberKeys.record(id), value: record, modRevision: 0 },
        ...replaced.map((dead) => this.#recordChange(dead, { state: 'leaving', replacedBy: id })),
      ]
      if (!(await system.change(changes))) continue
      membership.tick()
      const { members } = book
      const token = encodeJoinToken({ clusterId, id, secret, members, ...namedProtocol(protocol.name) })
      return { id, token, expiresWallMs: record.expiresWallMs ?? 0 }
    }
    throw contended('members')
  }

  /** Returns the wanted ID, or else the next one. IDs are never reused. */
  #freeId(wanted: NodeId | undefined, counter: number): NodeId {
    const { membership } = this.#options
    const usedIds = [...membersOf(membership.configuration), ...membership.records.keys()]
    const next = Math.max(counter, ...usedIds.map((id) => id + 1))
    if (wanted === undefined) return next
    if (usedIds.includes(wanted) || wanted < counter) {
      const problem = `the id ${wanted} has been used before, and ids cannot be reused (the next one is ${next})`
      if (membership.entry(wanted)?.value.state === 'removed') throw refusal('not-member', problem)
      throw conflict(problem)
    }
    return wanted
  }

  /** Redeems an invitation. It is idempotent, since a node whose reply was lost asks again. */
  async #join(argument: Plain): Promise<Plain> {
    const fields = fieldsOf(argument, ['id', 'secret', 'address', 'storageId', 'peerVersion'])
    const id = requiredWhole(fields, 'id')
    const { membership, system, world, book } = this.#options
    const address = optionalAddress(fields, 'address') ?? missing('address')
    const storageId = requiredText(fields, 'storageId')
    const entry = membership.entry(id)
    if (entry === undefined) throw refusal('not-found', `there is no invitation for node ${id}`)
    const { secretHash, expiresWallMs, ...invited } = entry.value
    if (invited.state === 'removed' || invited.state === 'leaving') throw removedMember(id)
    const hasJoinedBefore = invited.storageId === storageId
    if (!hasJoinedBefore) {
      if (secretHash === undefined || !isSecret(requiredText(fields, 'secret'), secretHash))
        throw refusal('permission-denied', `the token for node ${id} is not valid, or was used already`)
      if (expiresWallMs === undefined || world.clock.wallMs() > expiresWallMs)
        throw refusal(
          'permission-denied',
          `the invitation of node ${id} has expired; create a new one: althing member add`,
        )
      this.#assertAddressFree(address, id)
      const peerVersion = requiredWhole(fields, 'peerVersion')
      const tooOld = olderRelease(id, peerVersion)
      if (tooOld !== undefined) throw refusal('incompatible-peer', tooOld)
      const record: MemberRecord = { ...invited, state: 'joined', address, storageId, peerVersion }
      if (!(await system.change([{ key: entry.key, value: record, modRevision: entry.modRevision }])))
        throw contended('members')
      membership.tick()
    }
    return { members: book.members.map((member) => ({ id: member.id, address: member.address })) }
  }

  async #promote(argument: Plain): Promise<Plain> {
    const fields = fieldsOf(argument, ['id', 'waitMs'])
    this.#requireCapabilities('promote a learner', 'learners')
    const id = requiredWhole(fields, 'id')
    const { membership } = this.#options
    const isVoter = (): boolean =>
      isVoterOf(membership.configuration, id) && !isJoint(membership.configuration)
    if (!membersOf(membership.configuration).includes(id)) throw notAMember(id)
    if (!isVoter()) await this.#updateRecord(id, { promotes: true })
    return { id, isVoter: await membership.until(isVoter, optionalWhole(fields, 'waitMs') ?? waitMsDefault) }
  }

  async #remove(argument: Plain): Promise<Plain> {
    const fields = fieldsOf(argument, ['id', 'force', 'waitMs'])
    this.#requireCapabilities('remove a member', 'reconfiguration')
    const id = requiredWhole(fields, 'id')
    const { membership, self, host } = this.#options
    const { configuration } = membership
    const state = membership.entry(id)?.value.state
    if (state === 'removed') return { id, isRemoved: true }
    if (!membersOf(configuration).includes(id)) {
      if (state === undefined) throw notAMember(id)
      await this.#updateRecord(id, { state: 'leaving' })
    } else {
      const voters = configuration.voters.filter((voter) => voter !== id)
      if (voters.length === 0) throw conflict(`node ${id} is the last voter, and cannot be removed`)
      if (optionalFlag(fields, 'force') !== true && voters.length < configuration.voters.length)
        this.#assertKeepsQuorum(configuration.voters, voters)
      await this.#updateRecord(id, { state: 'leaving', replacedBy: undefined })
    }
    const waitMs = optionalWhole(fields, 'waitMs') ?? waitMsDefault
    const isGone = (): boolean => membership.entry(id)?.value.state === 'removed'
    if (id !== self) return { id, isRemoved: await membership.until(isGone, waitMs) }
    // This leader hands over before it leaves. The new leader finishes the removal, and knows when it is done.
    await membership.until(() => isGone() || !host.group.isLeaderReady, waitMs)
    await membership.until(() => isGone() || host.group.leader !== 0, waitMs)
    return isGone() ? { id, isRemoved: true } : this.#options.forward('member.remove', argument)
  }

  async #updateAddress(argument: Plain): Promise<Plain> {
    const fields = fieldsOf(argument, ['id', 'address', 'waitMs'])
    this.#requireCapabilities('change the address of a member', 'reconfiguration')
    const id = requiredWhole(fields, 'id')
    const address = optionalAddress(fields, 'address') ?? missing('address')
    const { membership, book } = this.#options
    if (!membersOf(membership.configuration).includes(id)) throw notAMember(id)
    this.#assertAddressFree(address, id)
    await this.#updateRecord(id, { address })
    const isDone = (): boolean => book.addresses[id] === address
    return { id, isDone: await membership.until(isDone, optionalWhole(fields, 'waitMs') ?? waitMsDefault) }
  }

  /** A write that replaces these fields of a member's record. A founding member may not have one yet. */
  #recordChange(id: NodeId, fields: RecordFields): SystemChange {
    const entry = this.#options.membership.entry(id)
    const value = { id, state: 'joined', ...entry?.value, ...fields }
    return { key: memberKeys.record(id), value, modRevision: entry?.modRevision ?? 0 }
  }

  /** Updates a member's record, and retries after a conflict, such as with the leader recording a handshake. */
  async #updateRecord(id: NodeId, fields: RecordFields): Promise<void> {
    const { system, membership } = this.#options
    for (let attempt = 0; attempt < writeAttempts; attempt++) {
      if (!(await system.change([this.#recordChange(id, fields)]))) continue
      membership.tick()
      return
    }
    throw contended('members')
  }

  /** Throws unless the protocol has these capabilities. Adding needs `learners`, since new members start as such. */
  #requireCapabilities(action: string, ...capabilities: readonly ('reconfiguration' | 'learners')[]): void {
    for (const capability of capabilities) requireCapability(this.#options.protocol.name, capability, action)
  }

  /** Throws if a member has the address. The member `except`, and one that it replaces, do not count. 0 is nobody. */
  #assertAddressFree(address: string, except: NodeId): void {
    const { book, membership } = this.#options
    const others = [
      ...book.members.filter(({ id }) => membership.records.get(id)?.replacedBy !== except),
      ...[...membership.records.values()].filter(({ state }) => state === 'invited' || state === 'joined'),
    ]
    const holder = others.find((other) => other.address === address && other.id !== except)
    if (holder !== undefined) throw conflict(`${address} is already the address of node ${holder.id}`)
  }

  #assertKeepsQuorum(voters: readonly NodeId[], target: readonly NodeId[]): void {
    const risk = riskOf({ voters, target, answering: this.#options.membership.answering })
    if (risk !== undefined) throw conflict(`${risk}. To proceed anyway, use --force`)
  }
}

function roleOf(configuration: Membership['configuration'], id: NodeId): string {
  if (isVoterOf(configuration, id)) return 'voter'
  return configuration.learners?.includes(id) === true ? 'learner' : 'none'
}

function notAMember(id: NodeId): AlthingError {
  return refusal('not-found', `there is no member ${id}`)
}

function missing(field: string): never {
  throw invalidArgument(field, undefined, hostPortForm)
}
