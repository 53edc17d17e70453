import { refusal } from '../../core/contracts/errors.ts'
import { settingsPrefix } from '../../core/model/system-keys.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import type { NodeStorage } from '../storage/node-storage.ts'
import type { StoreHost } from '../store/store-host.ts'
import { ownGroup } from '../groups/group-host.ts'
import type { Hello } from '../client/protocol.ts'
import type { SystemStore } from '../node/system-store.ts'
import type { AddressBook } from './address-book.ts'
import type { KnownMembers } from './known-members.ts'

/** The system key that names the backup, written by a restore. Later members get it with their first snapshot. */
export const originKey = `${settingsPrefix}origin`
/** A restored log begins after this position. */
export const restoredPosition = { index: 1, term: 1 } as const

const emptyOrigin = 'an empty folder'

export interface OriginOptions {
  readonly self: NodeId
  readonly host: StoreHost
  readonly storage: NodeStorage
  readonly system: SystemStore
  readonly book: AddressBook
  readonly known: KnownMembers
}

/**
 * The state that this node's cluster began with: a backup, or an empty folder. Consensus compares only log positions,
 * so members must compare origins themselves, or different data could pass as equal.
 */
export class Origin {
  readonly #options: OriginOptions
  #isAgreed = false

  constructor(options: OriginOptions) {
    this.#options = options
  }

  /** The origin's name, or `undefined` for an invited node, which takes whatever state the leader sends. */
  get name(): string | undefined {
    const founders = this.#options.storage.groups.get(ownGroup)?.restored.initialConfiguration.voters
    return this.#backup ?? (founders?.length === 0 ? undefined : emptyOrigin)
  }

  /** The founders' data folder IDs. They distinguish two restores of one backup, which have the same name. */
  get founders(): string[] | undefined {
    const { storage, known } = this.#options
    if (this.#backup === undefined) return undefined
    return storage.groups
      .get(ownGroup)
      ?.restored.initialConfiguration.voters.map((id) => known.storageIdOf(id) ?? '')
  }

  /** Describes why a peer's origin conflicts with this node's, or returns `undefined` if it does not. */
  misfitOf({ from, origin, founders = [] }: Hello): string | undefined {
    const { self, book } = this.#options
    const { name } = this
    if (origin === undefined) {
      // An invited node has no origin yet. Before a restored cluster has agreed, it could get another one and lead.
      const mustWait = this.#backup !== undefined && !this.#hasAgreed() && !book.isMember(from)
      return mustWait ? `node ${from} has not said which backup its cluster began with` : undefined
    }
    // An empty ID means that the folder is not recorded yet, so it matches any other.
    const isOtherFolder = (ownId: string, i: number) =>
      ownId !== '' && Boolean(founders[i]) && founders[i] !== ownId
    if (origin === name && this.founders?.some(isOtherFolder) === true)
      return `nodes ${from} and ${self} come from two separate restores of ${name}. Stop the node of the earlier restore, and move its folder away`
    if (name === undefined || origin === name) return undefined
    const advice =
      'Stop the wrong one, move its folder away, and restore it with the same file and flags as the others'
    return `node ${from} began with ${origin}, but node ${self} with ${name}. ${advice}`
  }

  /** Throws `unavailable` while this node's state may not be the cluster's. */
  assertAgreed(admission: { readonly misfit: string | undefined }): void {
    if (this.#hasAgreed()) return
    if (admission.misfit !== undefined) throw refusal('unavailable', admission.misfit)
    if (this.#backup !== undefined)
      throw refusal(
        'unavailable',
        `this node cannot serve until a quorum of members has been restored from ${this.#backup}`,
      )
  }

  get #backup(): string | undefined {
    return this.#options.system.get<string>(originKey)?.value
  }

  /** Whether a quorum shares this origin. Any commit proves that, and so does this node's entry in `KnownMembers`. */
  #hasAgreed(): boolean {
    const { host, known, self } = this.#options
    this.#isAgreed ||=
      host.group.appliedIndex > restoredPosition.index || known.storageIdOf(self) !== undefined
    return this.#isAgreed
  }
}
