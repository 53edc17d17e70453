import { membersOf } from '../../protocols/raft/configuration.ts'
import type { Configuration, NodeId } from '../../protocols/raft/types.ts'
import type { Member } from '../transport/peer-transport.ts'
import { byId } from './member-record.ts'

/** Callers that are not members by this node's copy, as many as it will answer: a copy that is behind does not know who leads now. */
const maxStrangers = 16

/**
 * The cluster's members and their addresses. Addresses missing from the replicated configuration are taken
 * from the startup options.
 */
export class AddressBook {
  readonly #atStart: ReadonlyMap<NodeId, string>
  readonly #changed: () => void
  readonly #strangers = new Map<NodeId, string>()
  #members: readonly Member[]

  /** `changed` is called when {@link reachable} may have changed. */
  constructor(atStart: readonly Member[], changed: () => void) {
    this.#atStart = new Map(atStart.map(({ id, address }) => [id, address]))
    this.#members = byId(atStart)
    this.#changed = changed
  }

  /** The configured members, or the seed members until a new node has received a configuration. */
  get members(): readonly Member[] {
    return this.#members
  }

  /** The members, plus nodes that have connected and may belong to a newer configuration. */
  get reachable(): readonly Member[] {
    const present = this.#members.filter((member) => !this.#isSucceeded(member))
    return [...present, ...[...this.#strangers].map(([id, address]) => ({ id, address }))]
  }

  /** Its replacement has its address. A call for the dead member would reach the new one, and push out the connection that is meant for it. */
  #isSucceeded({ id, address }: Member): boolean {
    return this.#members.some((other) => other.id > id && other.address === address)
  }

  addressOf(id: NodeId): string | undefined {
    return this.#members.find((member) => member.id === id)?.address ?? this.#strangers.get(id)
  }

  get addresses(): Readonly<Record<NodeId, string>> {
    return Object.fromEntries(this.#members.map(({ id, address }) => [id, address]))
  }

  isMember(id: NodeId): boolean {
    return this.#members.some((member) => member.id === id)
  }

  configurationChanged(configuration: Configuration): void {
    const { addresses = {} } = configuration
    const isTold = configuration.voters.length > 0
    const ids = isTold ? membersOf(configuration) : [...this.#atStart.keys()]
    this.#members = byId(
      ids.flatMap((id) => {
        const address = addresses[id] ?? this.#atStart.get(id)
        return address === undefined ? [] : [{ id, address }]
      }),
    )
    for (const id of ids) this.#strangers.delete(id)
    this.#changed()
  }

  /** Remembers the address of a node that has connected, evicting the oldest if there are too many. */
  called(id: NodeId, address: string): void {
    if (this.isMember(id) || this.#strangers.get(id) === address) return
    this.#strangers.delete(id)
    this.#strangers.set(id, address)
    for (const oldest of this.#strangers.keys()) {
      if (this.#strangers.size <= maxStrangers) break
      this.#strangers.delete(oldest)
    }
    this.#changed()
  }

  forget(id: NodeId): void {
    if (this.#strangers.delete(id)) this.#changed()
  }
}
