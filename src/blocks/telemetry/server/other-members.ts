import type { World } from '../../../core/contracts/world.ts'
import type { ClusterNode } from '../../../cluster/node/cluster-node.ts'
import type { Plain } from '../../../cluster/operating/operator-calls.ts'
import type { Member } from '../../../cluster/transport/peer-transport.ts'
import { MemberClients } from '../../../server/http/cluster/member-clients.ts'

/** What keeps telemetry: a node, or a standalone console, whose list of members is empty. */
export interface TelemetryHost extends Pick<ClusterNode, 'id' | 'members' | 'operators'> {
  readonly access?: ClusterNode['access']
  status(): Pick<ReturnType<ClusterNode['status']>, 'members'>
}

export interface OtherMembersOptions {
  readonly world: World
  readonly node: TelemetryHost
  readonly clusterId: string
}

/** A member that takes longer to answer is left out of the result. */
const timeoutMs = 2_000

/** Calls the cluster's other nodes, each of which keeps part of the telemetry in its memory. */
export class OtherMembers {
  readonly #node: TelemetryHost
  readonly #clients: MemberClients

  constructor({ world, node, clusterId }: OtherMembersOptions) {
    this.#node = node
    this.#clients = new MemberClients({
      world,
      clusterId,
      members: () => node.members,
      timeoutMs,
      credentials: () => ({ nodeKey: node.access?.nodeKey }),
    })
  }

  /** Calls one member. Returns false if it may not have received the call, or if `id` is not another member's. */
  async tell(id: number, call: string, argument: unknown): Promise<boolean> {
    const member = this.#all.find((each) => each.id === id)
    if (member === undefined) return false
    try {
      await this.#call(member, call, argument)
      return true
    } catch {
      return false
    }
  }

  /** Calls all other members, and concatenates the lists of those that answer. */
  async ask<T>(call: string, argument: unknown): Promise<readonly T[]> {
    const answers = await Promise.allSettled(this.#all.map((member) => this.#call(member, call, argument)))
    return answers.flatMap((answer) =>
      answer.status === 'fulfilled' ? ((answer.value as readonly T[] | null) ?? []) : [],
    )
  }

  close(): void {
    this.#clients.close()
  }

  #call(member: Member, call: string, argument: unknown): Promise<unknown> {
    return this.#clients.call(member, (client) => client.operate(call, argument as Plain))
  }

  get #all(): readonly Member[] {
    return this.#node.members.filter(({ id }) => id !== this.#node.id)
  }
}
