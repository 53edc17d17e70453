import { membersOf } from '../../protocols/raft/configuration.ts'
import type { Configuration, NodeId } from '../../protocols/raft/types.ts'
import type { Member } from '../transport/peer-transport.ts'
import { byId } from './member-record.ts'

/** The most strangers to remember: nodes that connected but are no known members. One may be the new leader. */
const maxStrangers = 16

/** The cluster's members and their addresses, from the replicated configuration or else the startup options. */
export class AddressBook {
  readonly #startupAddresses: ReadonlyMap<NodeId, string>
  readonly #onChange: () => void
  readonly #strangers = new Map<NodeId, string>()
  #members: readonly Member[]

  /** `changed` is called when {@link reachable} may have changed. */
  constructor(startupMembers: readonly Member[], changed: () => void) {
    this.#startupAddresses = new Map(startupMembers.map(({ id, address }) => [id, address]))
    this.#members = byId(startupMembers)
    this.#onChange = changed
  }

  /** The configured members, or the seed members until a new node has received a configuration. */
  get members(): readonly Member[] {
    return this.#members
  }

  /** The members, plus nodes that have connected and may belong to a newer configuration. */
  get reachable(): readonly Member[] {
    const present = this.#members.filter((member) => !this.#isReplaced(member))
    return [...present, ...[...this.#strangers].map(([id, address]) => ({ id, address }))]
  }

  /** Whether a replacement has taken over the member's address. Dialling both would make their connections collide. */
  #isReplaced({ id, address }: Member): boolean {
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
    const hasConfiguration = configuration.voters.length > 0
    const ids = hasConfiguration ? membersOf(configuration) : [...this.#startupAddresses.keys()]
    this.#members = byId(
      ids.flatMap((id) => {
        const address = addresses[id] ?? this.#startupAddresses.get(id)
        return address === undefined ? [] : [{ id, address }]
      }),
    )
    for (const id of ids) this.#strangers.delete(id)
    this.#onChange()
  }

  /** Remembers the address of a node that has connected, evicting the oldest if there are too many. */
  called(id: NodeId, address: string): void {
    if (this.isMember(id) || this.#strangers.get(id) === address) return
    this.#strangers.delete(id)
    this.#strangers.set(id, address)
    const [oldest = id] = this.#strangers.keys()
    if (this.#strangers.size > maxStrangers) this.#strangers.delete(oldest)
    this.#onChange()
  }

  forget(id: NodeId): void {
    if (this.#strangers.delete(id)) this.#onChange()
  }
}
