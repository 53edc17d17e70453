import type { BlockNodeStatus } from '../../../core/contracts/block-admin.ts'
import type { NodeLocation } from '../../../core/contracts/location.ts'
import type { Clock } from '../../../core/contracts/world.ts'
import type { BlockLink, NodeSpace } from '../adapters/cluster/block-link.ts'

export interface BlockMember extends NodeLocation {
  readonly id: number
  readonly address: string
  readonly isLeaving: boolean
}

export interface HeardNode extends Omit<BlockNodeStatus, 'pieces' | 'usedBytes'> {
  readonly answers: boolean
}

interface Heard {
  /** Or when this keeper began to ask. */
  heardAtMs: number
  askedAtMs: number
  /** Of the last question that has ended; absent when it failed. */
  space?: NodeSpace | undefined
  asking?: Promise<void> | undefined
}

const heartbeatMs = 3_000

/** The keeper's view of the nodes: it asks each for its free space every three seconds. A new keeper gives every node its whole time anew. */
export class NodeHeartbeats {
  readonly #clock: Clock
  readonly #heard = new Map<number, Heard>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Resolves when the nodes that were never asked before have answered, or failed to. */
  async ask(members: readonly BlockMember[], link: BlockLink, deadAfterMs: number): Promise<void> {
    const nowMs = this.#clock.monotonicMs()
    for (const id of this.#heard.keys())
      if (!members.some((member) => member.id === id)) this.#heard.delete(id)
    const first: Promise<void>[] = []
    for (const { id } of members) {
      const known = this.#heard.get(id)
      const heard = known ?? { heardAtMs: nowMs, askedAtMs: Number.NEGATIVE_INFINITY }
      this.#heard.set(id, heard)
      if (heard.asking !== undefined || nowMs - heard.askedAtMs < Math.min(heartbeatMs, deadAfterMs / 3))
        continue
      heard.askedAtMs = nowMs
      heard.asking = this.#ask(id, heard, link)
      if (known === undefined) first.push(heard.asking)
    }
    await Promise.all(first)
  }

  nodeOf({ isLeaving, ...member }: BlockMember, deadAfterMs: number): HeardNode {
    const { space, heardAtMs = Number.POSITIVE_INFINITY } = this.#heard.get(member.id) ?? {}
    const silentForMs = Math.max(0, Math.round(this.#clock.monotonicMs() - heardAtMs))
    const away = silentForMs > deadAfterMs ? 'dead' : 'silent'
    const state = isLeaving ? 'leaving' : space === undefined ? away : space.isFull ? 'full' : 'up'
    return {
      ...member,
      state,
      answers: space !== undefined,
      ...(space === undefined && { silentForMs }),
      ...(typeof space?.freeBytes === 'number' && { freeBytes: space.freeBytes }),
    }
  }

  forget(): void {
    this.#heard.clear()
  }

  async #ask(id: number, heard: Heard, link: BlockLink): Promise<void> {
    heard.space = (await link
      .call(id, { verb: 'space' }, { timeoutMs: heartbeatMs })
      .catch(() => undefined)) as NodeSpace | undefined
    if (heard.space !== undefined) heard.heardAtMs = this.#clock.monotonicMs()
    heard.asking = undefined
  }
}
