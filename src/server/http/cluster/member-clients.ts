import type { Credentials } from '../../../cluster/access/access-control.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { World } from '../../../core/contracts/world.ts'
import { NodeClient } from '../../../cluster/client/node-client.ts'
import type { Member } from '../../../cluster/transport/peer-transport.ts'
import { type MemberAnswer, timedStatus } from '../../diagnosis/member-answer.ts'

export interface MemberClientsOptions {
  readonly world: World
  readonly clusterId: string
  /** Returns the current members. */
  members(): readonly Member[]
  /** A member that has not answered by then counts as silent. */
  readonly timeoutMs: number
  /** Returns this node's credentials for calls to the others. */
  credentials(): Credentials
}

/** Keeps one connection to each member of the cluster. It connects at first use, and again after a failure. */
export class MemberClients {
  readonly #options: MemberClientsOptions
  readonly #clients = new Map<string, Promise<NodeClient>>()
  #isClosed = false

  constructor(options: MemberClientsOptions) {
    this.#options = options
  }

  get members(): readonly Member[] {
    return this.#options.members()
  }

  /** Asks a member for its status. The answer has no `status` if the member does not reply in time. */
  async ask(member: Member): Promise<MemberAnswer> {
    const { clock } = this.#options.world
    const { id, address } = member
    try {
      return { id, address, ...(await this.call(member, (client) => timedStatus(clock, client))) }
    } catch {
      return { id, address }
    }
  }

  /** Rejects with `unavailable`, `timeout`, `closed` or what the member answers. */
  async call<T>(member: Member, use: (client: NodeClient) => Promise<T>): Promise<T> {
    const opening = this.#client(member)
    try {
      return await use(await opening)
    } catch (error) {
      this.#forget(member.address, opening)
      throw error
    }
  }

  close(): void {
    this.#isClosed = true
    for (const [address, opening] of this.#clients) this.#forget(address, opening)
  }

  #client({ address }: Member): Promise<NodeClient> {
    const existing = this.#clients.get(address)
    if (existing !== undefined) return existing
    // Nothing would close a connection that is opened now.
    if (this.#isClosed) throw refusal('closed', 'this node is shutting down; retry on another node')
    const { world, clusterId, timeoutMs, credentials } = this.#options
    const identity = { credentials: credentials(), as: 'node' } as const
    const opening = NodeClient.open(world, address, { clusterId, timeoutMs, ...identity })
    this.#clients.set(address, opening)
    return opening
  }

  #forget(address: string, opening: Promise<NodeClient>): void {
    if (this.#clients.get(address) === opening) this.#clients.delete(address)
    opening.then(
      (client) => client.close(),
      () => {},
    )
  }
}
