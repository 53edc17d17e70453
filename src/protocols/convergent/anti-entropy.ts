import type { ByteString } from '../../core/base/bytes.ts'
import type { NodeId } from '../raft/types.ts'
import type { Core } from './core.ts'
import { fanOut } from './hash-tree.ts'
import type { Body } from './messages.ts'
import type { Stamps } from './stamps.ts'

/** The peer's state when a pull began. When the pull ends, this replica has everything that the peer had then. */
interface Source {
  readonly known: Stamps
  readonly isSealed: boolean
  /** A bit for each top-level hash that differed. */
  readonly tops: bigint
}

interface Pull {
  id: number
  askedMs: number
  source: Source | undefined
  /** The key from which the next batch of entries is requested. */
  key: ByteString
}

/**
 * Repairs a replica by pulling the writes that it lacks from a peer (Dynamo, section 4.7). The two compare hash
 * trees, first the top level and then the leaves, so only the keys of differing leaves travel. The peer keeps no
 * state.
 */
export class AntiEntropy {
  readonly #core: Core
  readonly #learn: (known: Stamps) => void
  readonly #pulls = new Map<NodeId, Pull>()
  /** The peers pulled from in this view, and whether each was sealed (had stopped taking writes) at the time. */
  readonly #pulled = new Map<NodeId, boolean>()

  /** `learn` is called after a pull, when this replica has every write up to the given stamps. */
  constructor(core: Core, learn: (known: Stamps) => void) {
    this.#core = core
    this.#learn = learn
  }

  hasPulled(from: NodeId): boolean {
    return this.#pulled.has(from)
  }

  hasPulledSealed(from: NodeId): boolean {
    return this.#pulled.get(from) === true
  }

  /** Starts a pull, unless one from that peer is in flight, or the peer is silent. */
  pull(from: NodeId): void {
    if (this.#pulls.has(from) || !this.#core.isHeard(from)) return
    const pull: Pull = { id: 0, askedMs: 0, source: undefined, key: '' }
    this.#pulls.set(from, pull)
    this.#ask(from, pull)
  }

  viewChanged(): void {
    this.#pulls.clear()
    this.#pulled.clear()
  }

  tick(): void {
    const core = this.#core
    for (const [from, pull] of this.#pulls)
      if (core.nowMs - pull.askedMs > 2 * core.silenceMs && core.isHeard(from)) this.#ask(from, pull)
  }

  answerTops(to: NodeId, { id }: Body<'askTops'>): void {
    const { state, isSealed } = this.#core
    const hashes = state.tree.tops()
    this.#core.send(to, { type: 'tops', id, hashes, isSealed, ofDeletes: state.causesOfDeletes })
  }

  takeTops(from: NodeId, { id, hashes, isSealed, ofDeletes }: Body<'tops'>, known: Stamps): void {
    const pull = this.#pulls.get(from)
    if (pull?.id !== id) return
    this.#core.state.addCausesOfDeletes([ofDeletes])
    let tops = 0n
    for (const [top, hash] of this.#core.state.tree.tops().entries())
      if (hash !== hashes[top]) tops |= 1n << BigInt(top)
    pull.source = { known, isSealed, tops }
    if (tops === 0n) this.#finishPull(from, pull.source)
    else this.#ask(from, pull)
  }

  answerLeaves(to: NodeId, { id, tops, hashes, key }: Body<'askLeaves'>): void {
    const { state } = this.#core
    const differing = new Set<number>()
    for (const [i, top] of bitsOf(tops[0] ?? 0n).entries()) {
      for (const [j, hash] of state.tree.leavesBelow(top).entries())
        if (hash !== hashes[i * fanOut + j]) differing.add(top * fanOut + j)
    }
    this.#core.send(to, { type: 'leaves', id, ...state.batch(key, null, ({ leaf }) => differing.has(leaf)) })
  }

  takeLeaves(from: NodeId, { id, items, next }: Body<'leaves'>): void {
    const pull = this.#pulls.get(from)
    if (pull?.id !== id || pull.source === undefined) return
    for (const item of items) this.#core.state.merge(item)
    if (next === null) return this.#finishPull(from, pull.source)
    pull.key = next
    this.#ask(from, pull)
  }

  #ask(from: NodeId, pull: Pull): void {
    const core = this.#core
    const { source, key } = pull
    const id = core.nextId()
    pull.id = id
    pull.askedMs = core.nowMs
    if (source === undefined) return core.send(from, { type: 'askTops', id })
    const hashes = bitsOf(source.tops).flatMap((top) => core.state.tree.leavesBelow(top))
    core.send(from, { type: 'askLeaves', id, tops: [source.tops], hashes, key })
  }

  #finishPull(from: NodeId, { known, isSealed }: Source): void {
    this.#pulls.delete(from)
    this.#pulled.set(from, isSealed)
    this.#learn(known)
  }
}

function bitsOf(bits: bigint): number[] {
  return Array.from({ length: fanOut }, (_, bit) => bit).filter((bit) => (bits >> BigInt(bit)) & 1n)
}
