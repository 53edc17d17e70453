import { upgradeStep } from '../../core/block/older-processes.ts'
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { NodeLocation } from '../../core/contracts/location.ts'
import { isConsensusProtocol, protocolCapabilities } from '../../protocols/consensus.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import { minPeerVersion } from '../transport/message-codec.ts'
import type { ClusterProtocol } from '../node/cluster-protocol.ts'
import type { Hello } from '../client/protocol.ts'
import type { SystemStore } from '../node/system-store.ts'
import type { AddressBook } from './address-book.ts'
import type { KnownMembers } from './known-members.ts'
import { type MemberRecord, memberKeys } from './member-record.ts'
import type { Origin } from './origin.ts'

/** What a member has said about itself in its handshake with this node. */
export interface Sighting extends NodeLocation {
  readonly storageId?: string
  readonly peerVersion: number
}

export interface AdmissionOptions {
  readonly self: NodeId
  readonly protocol: ClusterProtocol
  readonly clusterId: string
  readonly origin: Pick<Origin, 'misfitOf'>
  readonly system: SystemStore
  readonly book: AddressBook
  readonly known: KnownMembers
  /** Disconnects a peer that may not take part. It reconnects, and is then told why. */
  disconnect(peer: NodeId): void
}

/**
 * Decides whether a connecting node may act as a member. It rejects removed members, and members whose data
 * folder has changed, since they have lost their votes and log entries.
 */
export class Admission {
  readonly #options: AdmissionOptions
  readonly #sightings = new Map<NodeId, Sighting>()
  /** Why each member was last refused, if its cluster, release, origin, protocol or key does not match. */
  readonly #mismatches = new Map<NodeId, string>()
  #haveRecordsChanged = true

  constructor(options: AdmissionOptions) {
    this.#options = options
    options.system.follow(memberKeys.prefix, () => (this.#haveRecordsChanged = true))
  }

  get sightings(): ReadonlyMap<NodeId, Sighting> {
    return this.#sightings
  }

  /** Describes a configuration mismatch with another member, which may explain a missing quorum. */
  get misfit(): string | undefined {
    return [...this.#mismatches].find(([id]) => this.#options.book.isMember(id))?.[1]
  }

  /** Checks a peer's handshake. Throws `not-member`, which is permanent, or `incompatible-peer`. */
  admit(hello: Hello): void {
    const { from, storageId, address, peerVersion = 1, region, zone } = hello
    this.#assertCompatible(hello)
    const { self, system, known: folders, book, protocol } = this.#options
    const record = system.get<MemberRecord>(memberKeys.record(from))?.value
    if (record?.state === 'removed') throw removedMember(from)
    const knownStorageId =
      record?.storageId ?? folders.storageIdOf(from) ?? this.#sightings.get(from)?.storageId
    if (knownStorageId !== undefined && knownStorageId !== storageId) throw otherStorage(from, protocol)
    const isStranger = !book.isMember(from)
    if (from === self || (isStranger && address === undefined)) {
      throw new AlthingError('incompatible-peer', `${from} is not another member of this cluster`)
    }
    this.#sightings.set(from, {
      peerVersion,
      region,
      zone,
      ...(storageId === undefined ? {} : { storageId }),
    })
    if (isStranger && address !== undefined) book.called(from, address)
  }

  /** Rechecks admitted peers against the current member records. Call it several times per election timeout. */
  tick(): void {
    if (!this.#haveRecordsChanged) return
    this.#haveRecordsChanged = false
    const { system, known, book, disconnect } = this.#options
    const records = system.list<MemberRecord>(memberKeys.prefix).map(({ value }) => value)
    for (const { id, state, storageId } of records) {
      const shownStorageId = this.#sightings.get(id)?.storageId
      const hasOtherFolder =
        storageId !== undefined && shownStorageId !== undefined && shownStorageId !== storageId
      if (state !== 'removed' && !hasOtherFolder) continue
      if (!this.#sightings.delete(id)) continue
      book.forget(id)
      disconnect(id)
    }
    known.note(
      records.flatMap(({ id, storageId }) => (storageId === undefined ? [] : [[id, storageId] as const])),
    )
  }

  /** Throws for a peer with other settings. Its folder is not recorded yet, so it can retry with a new one. */
  #assertCompatible(hello: Hello): void {
    const { self, protocol, book, clusterId, origin } = this.#options
    const problem =
      hello.clusterId === clusterId
        ? (olderRelease(hello.from, hello.peerVersion) ??
          protocolMismatch(hello, self, protocol) ??
          origin.misfitOf(hello))
        : `node ${hello.from} belongs to cluster ${hello.clusterId}, this node to ${clusterId}`
    this.#mismatches.delete(hello.from)
    if (problem === undefined) return
    if (book.isMember(hello.from)) this.#mismatches.set(hello.from, problem)
    throw new AlthingError('incompatible-peer', problem)
  }
}

/** The reason for refusing a node that speaks this peer protocol version, or `undefined` if it is recent enough. */
export function olderRelease(id: NodeId, peerVersion = 1): string | undefined {
  if (peerVersion >= minPeerVersion) return undefined
  return `node ${id} runs a release that is too old: it speaks peer protocol version ${peerVersion}, but this node needs ${minPeerVersion} or later. ${upgradeStep}`
}

function protocolMismatch(
  { from, protocol = 'raft', publicKey }: Hello,
  self: NodeId,
  ownProtocol: ClusterProtocol,
): string | undefined {
  if (protocol !== ownProtocol.name) {
    const theirs = isConsensusProtocol(protocol) ? protocol : 'an unknown protocol'
    const advice = 'Start the wrong one again with an empty folder and the same --protocol as the others'
    return `node ${from} runs ${theirs}, but node ${self} runs ${ownProtocol.name}. ${advice}`
  }
  if (ownProtocol.publicKeys === undefined || ownProtocol.publicKeys[from] === publicKey) return undefined
  return `node ${from} has another public key than node ${self} was given for it. Give all nodes the same --member-keys`
}

export function removedMember(id: NodeId): AlthingError {
  return refusal(
    'not-member',
    `node ${id} was removed from the cluster, and cannot rejoin with its data folder. To use this machine again, ` +
      'add it as a new member with an empty folder',
  )
}

function otherStorage(id: NodeId, { name }: ClusterProtocol): AlthingError {
  const advice = protocolCapabilities[name].reconfiguration
    ? `Replace it: althing member replace ${id}, and join with the token`
    : `The members of ${name} are fixed: take a backup, and restore it as a new cluster`
  return refusal(
    'not-member',
    `node ${id} has another data folder than the one it joined with. Its votes and acknowledged writes are lost, so it cannot rejoin under its old ` +
      `id. ${advice}`,
  )
}
