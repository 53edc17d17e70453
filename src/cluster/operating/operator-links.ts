import type { Credentials } from '../access/access-control.ts'
import type { PrincipalRef } from '../access/principal.ts'
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import { LeaderLink } from '../serving/leader-link.ts'
import { itself, type OperatorCalls, type Plain } from './operator-calls.ts'
import { methods } from '../client/protocol.ts'

/** A local or remote node that serves admin operations. */
export interface CalledNode {
  operate(name: string, argument?: Plain): Promise<Plain>
}

export interface OperatorLinksOptions {
  readonly world: World
  readonly self: NodeId
  readonly clusterId: string
  readonly region?: string
  /** This node's own operations, for calls to itself. */
  readonly operators: OperatorCalls
  addressOf(member: NodeId): string | undefined
  /** The credentials and the identity with which this node calls others. */
  credentials(): Credentials
  principal(): PrincipalRef
}

const callTimeoutMs = 30_000

/** A node's connections for admin operations on other members, opened on demand. */
export class OperatorLinks {
  readonly #options: OperatorLinksOptions
  readonly #links = new Map<NodeId, LeaderLink>()
  #isClosed = false

  constructor(options: OperatorLinksOptions) {
    this.#options = options
  }

  to(node: NodeId): CalledNode {
    const { self, operators } = this.#options
    if (node === self) return { operate: (name, argument = null) => operators.call([name, argument], itself) }
    return { operate: (name, argument = null) => this.#operate(node, name, argument) }
  }

  close(): void {
    this.#isClosed = true
    for (const link of this.#links.values()) link.close()
  }

  #operate(node: NodeId, name: string, argument: Plain): Promise<Plain> {
    const { timers } = this.#options.world
    if (this.#isClosed)
      return Promise.reject(refusal('closed', 'the node is shutting down; retry on another node'))
    return new Promise((resolve, reject) => {
      const silence = `node ${node} did not answer the admin request ${name}`
      const timeOut = (): void => reject(new AlthingError('timeout', silence, { outcome: 'unknown' }))
      const timer = timers.after(callTimeoutMs, timeOut)
      const handler = {
        done: (error: AlthingError | undefined, answer: unknown) => {
          timer.cancel()
          if (error === undefined) resolve((answer ?? null) as Plain)
          else reject(error)
        },
      }
      const body = [name, argument]
      this.#link(node).forward(node, methods.operate, callTimeoutMs, body, handler, this.#options.principal())
    })
  }

  #link(node: NodeId): LeaderLink {
    const existing = this.#links.get(node)
    if (existing !== undefined) return existing
    const { world, clusterId, addressOf, credentials, region } = this.#options
    const link = new LeaderLink(world, { clusterId, addressOf, credentials, region })
    this.#links.set(node, link)
    return link
  }
}
